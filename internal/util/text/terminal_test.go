package text_test

import (
	"testing"

	"github.com/memberlist/memberlist/internal/util/text"
)

func TestPrintable(t *testing.T) {
	for raw, want := range map[string]string{
		"role=web": "role=web", "größe": "größe", "\x1b[2J": `\x1b[2J`, "a\nb": `a\nb`, "\xff": `\xff`, "\u202eevil": `\u202eevil`,
	} {
		if got := text.Printable(raw); got != want {
			t.Errorf("%q: got %s, want %s", raw, got, want)
		}
	}
}

func TestPrintableMeta(t *testing.T) {
	for meta, want := range map[string]string{"zone=a <b>": "zone=a <b>", "\x00\x01": `"\x00\x01"`, "": ""} {
		if got := text.Meta([]byte(meta)); got != want {
			t.Errorf("%q: got %s, want %s", meta, got, want)
		}
	}
}
