// Package everyday tests what the manual's services cost under ordinary
// conditions, and who else suffers when one member is in trouble. Each row of
// its table is a service, a condition, and a budget for failed requests,
// latency, traffic and memory. This prints the table:
//
//	MEMBERLIST_LONG_TESTS=1 go test -C internal/test/everyday
//
// The rows run in virtual time, with default timers and a round trip of about
// 1.2 ms. They use only exported names. To compare with an earlier commit, copy
// this directory there, together with the in-memory network.
package everyday
