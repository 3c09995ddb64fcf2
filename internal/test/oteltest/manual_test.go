package oteltest

import (
	"bytes"
	"errors"
	"regexp"
	"testing"

	"github.com/memberlist/memberlist/internal/test/textfile"
)

// The check of the manual's other code cannot import OpenTelemetry.
func TestManualShowsTestedCode(t *testing.T) {
	page, pageErr := textfile.Read("../../../docs/messages.md")
	source, sourceErr := textfile.Read("trace_test.go")
	if err := errors.Join(pageErr, sourceErr); err != nil {
		t.Fatal(err)
	}
	if code := regexp.MustCompile(`(?ms)^func tracing.*?^}`).Find(source); code == nil || !bytes.Contains(page, code) {
		t.Errorf("the page lacks this function:\n%s", code)
	}
}
