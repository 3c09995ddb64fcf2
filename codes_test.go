package memberlist_test

import (
	"testing"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/diagnose"
)

// The exported constants repeat the values of package diagnose, so that the
// documentation shows them.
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
