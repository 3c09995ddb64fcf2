// Package memberlist lets programs that import github.com/hashicorp/memberlist
// use github.com/memberlist/memberlist, without source changes. Add this
// line to the go.mod of the program, and run go mod tidy:
//
//	replace github.com/hashicorp/memberlist => github.com/memberlist/memberlist/dropin v0.14.0
//
// It also applies to the libraries that the program imports, such as Serf. All
// types here are aliases, and are documented in
// [github.com/memberlist/memberlist].
//
// # Disabling reconnects
//
// A node tries to reconnect to failed members for a day, so that partitions
// heal. A program that does this itself may not want it: Serf's force-leave,
// for example, does not stop these attempts. Such a program sets
// Config.ReconcileTimeout to 0. If it cannot be changed, build it with a tag:
//
//	go build -tags memberlist_noreconnect
//
// [DefaultLANConfig], [DefaultWANConfig] and [DefaultLocalConfig] then return
// that value.
package memberlist

//go:generate go run ./internal/gen .. memberlist.go
