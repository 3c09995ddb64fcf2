package apitest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// Node a removes the failed node c, and b learns that by gossip. Both show the
// removal once, whether or not c is still in their member tables.
func TestRemovalIsRecorded(t *testing.T) {
	for _, absence := range []time.Duration{0, 10 * time.Minute} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			log := new(LogRecorder)
			nodes := env.Cluster(3, log.Install)
			nodes[2].Shutdown()
			env.Eventually(time.Minute, "c has failed", func() bool { return Names(nodes[0]) == "a b" && Names(nodes[1]) == "a b" })
			time.Sleep(absence)
			if err := nodes[0].ForceRemove("c"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			for _, m := range nodes[:2] {
				if text := m.Explain("c"); !strings.HasPrefix(text, "c was removed") || !strings.Contains(text, "unreachable since") {
					t.Errorf("after %v, %s explains: %s", absence, m.LocalNode().Name, text)
				}
				left := slices.DeleteFunc(m.History("c"), func(e memberlist.HistoryEntry) bool { return e.Kind != memberlist.HistoryLeft })
				if len(left) != 1 || !strings.Contains(left[0].Detail, "removed") {
					t.Errorf("after %v, the history of %s has the departures %v", absence, m.LocalNode().Name, left)
				}
			}
			if n := len(log.Matching("member removed")); n != 2 {
				t.Errorf("after %v, two nodes have logged the removal %d times", absence, n)
			}
		})
	}
}
