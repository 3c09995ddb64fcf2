// Package derive generates the adapter for hashicorp/memberlist from the
// adapter for our library.
package derive

import "strings"

// Reference returns the file of package reference that corresponds to a file of
// package ours. The two files differ only in the imported library, in names, in
// comments, and in the settings that the reference does not have.
func Reference(name string, ours []byte) []byte {
	text := strings.NewReplacer(
		"\t\"github.com/memberlist/memberlist\"\n", "\t\"github.com/hashicorp/memberlist\"\n",
		"package ours\n", "package reference\n",
		"harness.Ours\n", "harness.Reference\n",
		"\tc.HostTimeout, c.BroadcastRate = s.HostTimeout, s.BroadcastRate\n", "",
		"\tc.Meta, c.DisableFastCrashDetection = s.Meta, s.DisableFastCrashDetection\n", "",
		"\tc.Outbox, _ = s.Outbox.(*memberlist.Outbox)\n", "",
		"\tif s.Snappy {\n\t\tc.CompressionAlgorithm = memberlist.CompressionAlgorithmSnappy\n\t}\n", "",
		"//go:generate go run ../generate\n\n", "",
		"// Package ours adapts this library", "// Package reference adapts hashicorp/memberlist",
		"//\n// Package reference is generated from this package, so that both libraries are\n// used by the same code.\n",
		"// It is generated from package ours.\n",
	).Replace(string(ours))
	return []byte("// Code generated from ../ours/" + name + "; DO NOT EDIT.\n\n" + text)
}
