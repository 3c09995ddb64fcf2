package diagnose

import (
	"errors"
	"strings"
	"testing"
)

func TestErrorsKeepTheirPunctuation(t *testing.T) {
	const question = "is it up?"
	for _, text := range []string{
		NotReadyText(errors.New(question)),
		(&refusal{detail: question}).cause().evidence,
		(&refusal{code: WrongVersion, detail: question}).cause().evidence,
	} {
		if !strings.HasSuffix(text, question) {
			t.Errorf("%q does not end with the error", text)
		}
	}
}
