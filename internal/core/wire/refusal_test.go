package wire

import (
	"slices"
	"testing"
)

// The replies are those of the last release, which compares their texts.
func TestRefusalsAreAsRecorded(t *testing.T) {
	recorded := []string{
		"\x0d\x81\xa5Error\xbctoo busy, try another member",
		"\x0d\x81\xa5Error\xda\x00\x24this node belongs to another cluster",
		"\x0d\x81\xa5Error\xb9this node is leaving, too",
		"\x0d\x81\xa5Error\xb9this node has no Delegate",
		"\x0d\x81\xa5Error\xb8this node keeps no state",
	}
	var got []string
	for _, r := range Refusals {
		got = append(got, string((&ErrorReply{Error: r.Error()}).Append(nil)))
	}
	if !slices.Equal(got, recorded) {
		t.Errorf("got %q, want %q", got, recorded)
	}
}
