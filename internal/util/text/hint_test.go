package text

import "testing"

func TestHint(t *testing.T) {
	for key, want := range map[string]string{
		"":                                     "...",
		"ab":                                   "...",
		"482913":                               "48...",
		"äöüäöü":                               "äö...",
		"123e4567-e89b-12d3-a456-426614174000": "123e4567...",
	} {
		if got := Hint(key); got != want {
			t.Errorf("Hint(%q) = %q, want %q", key, got, want)
		}
	}
}
