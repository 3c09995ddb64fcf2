package memberlist_test

import (
	"maps"
	"os"
	"regexp"
	"testing"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/diagnose"
)

// The exported constants repeat the values of package diagnose, so that the
// documentation shows them. The tests of this file keep the two equal.

// codesIn returns the values of the constants of type Code in a file, by their
// names without the prefix.
func codesIn(t *testing.T, file, prefix string) map[string]string {
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	codes := make(map[string]string)
	for _, match := range regexp.MustCompile(`\t`+prefix+`(\w+) +Code = "(\w+)"`).FindAllStringSubmatch(string(source), -1) {
		codes[match[1]] = match[2]
	}
	return codes
}

func TestEachCodeHasAConstant(t *testing.T) {
	want, got := codesIn(t, "internal/core/diagnose/code.go", ""), codesIn(t, "codes.go", "Code")
	for name, value := range want {
		if got[name] != value {
			t.Errorf("codes.go lacks: Code%s Code = %q", name, value)
		}
	}
	if len(want) == 0 || !t.Failed() && !maps.Equal(got, want) {
		t.Errorf("codes.go has %d codes, package diagnose %d", len(got), len(want))
	}
}

func TestConstantsMatchPackageDiagnose(t *testing.T) {
	for kind, want := range map[HistoryKind]diagnose.Kind{
		HistoryJoined: diagnose.Joined, HistoryUpdated: diagnose.Updated, HistoryProbeFailed: diagnose.ProbeFailed,
		HistorySuspected: diagnose.Suspected, HistoryConfirmed: diagnose.Confirmed, HistoryRefuted: diagnose.Refuted,
		HistoryDied: diagnose.Died, HistoryLeft: diagnose.Left, HistorySuppressed: diagnose.Suppressed,
		HistoryReconnected: diagnose.Reconnected,
	} {
		if diagnose.Kind(kind) != want {
			t.Errorf("the kind %q has the value %d, want %d", want, kind, want)
		}
	}
	for severity, want := range map[Severity]diagnose.Severity{
		SeverityInfo: diagnose.Info, SeverityWarning: diagnose.Warning, SeverityCritical: diagnose.Critical,
	} {
		if diagnose.Severity(severity) != want {
			t.Errorf("the severity %q is %q", want, severity)
		}
	}
}
