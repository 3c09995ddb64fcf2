package apitest

import (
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
				history := m.History("c")
				before, last := history[len(history)-2], history[len(history)-1]
				if before.Kind == memberlist.HistoryLeft || last.Kind != memberlist.HistoryLeft || !strings.Contains(last.Detail, "removed") {
					t.Errorf("after %v, the history of %s ends with %q and %q", absence, m.LocalNode().Name, &before, &last)
				}
			}
			if n := len(log.Matching("member removed")); n != 2 {
				t.Errorf("after %v, two nodes have logged the removal %d times", absence, n)
			}
		})
	}
}
