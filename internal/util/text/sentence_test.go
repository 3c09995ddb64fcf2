package text_test

import (
	"testing"

	"github.com/memberlist/memberlist/internal/util/text"
)

func TestSentenceHasOneEnd(t *testing.T) {
	for s, want := range map[string]string{
		"refused": "refused.", "is it up?": "is it up?", "Try again.": "Try again.", "no!": "no!", "cut of…": "cut of…", `label "a."`: `label "a.".`,
	} {
		if got := text.Sentence(s); got != want {
			t.Errorf("Sentence(%q) = %q, want %q", s, got, want)
		}
	}
}
