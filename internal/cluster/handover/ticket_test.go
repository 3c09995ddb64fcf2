package handover

import (
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

// Member a cannot store its change, so its own vote must not count.
func TestMajorityOfOthers(t *testing.T) {
	for voters, want := range map[string]int{ // the confirmations that it takes; 0: there is no ticket
		"a":         0,
		"a b":       0,
		"a b c":     2,
		"a b c d":   3,
		"a b c d e": 3,
		"b c d":     2,
	} {
		h, names := newGoalHistory(0), strings.Fields(voters)
		others := strings.Fields(strings.TrimPrefix(voters, "a"))
		for _, name := range others {
			h.joinOrLeave(name)
		}
		h.space.NoteChange("k")
		ticket, got := h.ConfirmMapByOthers(0, h.space, names), 0
		for ; ticket != nil && !ticket.IsConfirmed() && got < len(others); got++ {
			h.NoteEqual(0, h.space, format.Route{To: others[got]})
		}
		if got != want || ticket != nil && !ticket.IsConfirmed() {
			t.Errorf("the voters %s confirm with %d others, want %d", voters, got, want)
		}
	}
}
