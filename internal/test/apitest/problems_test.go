package apitest

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
)

// A node of another cluster tries to join. Problems, Explain and the log must name
// its label.
func TestProblemIsShownEverywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		cluster := newVirtualCluster(t)
		a := cluster.start("a", func(c *memberlist.Config) { c.Logger, c.LogOutput = nil, &log })
		cluster.start("b", func(c *memberlist.Config) { c.Label = "staging" })
		time.Sleep(10 * time.Second)
		problems, explained := a.Problems(), a.Explain("a")
		a.Shutdown() // flushes the log
		if len(problems) != 1 {
			t.Fatalf("the problems are %v", problems)
		}
		if p := problems[0]; p.Code != "wrong_label" || p.Severity != memberlist.SeverityWarning || p.Time.IsZero() ||
			!strings.Contains(p.Text, `"staging"`) || !strings.Contains(explained, p.Text) {
			t.Errorf("the problem is %v, and Explain returns %s", p, explained)
		}
		if !strings.Contains(log.String(), "problem code=wrong_label severity=warning") {
			t.Errorf("the log is\n%s", &log)
		}
	})
}

func TestCodeOfRefusedJoinDoesNotDependOnReadiness(t *testing.T) {
	for _, asked := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			cluster := newVirtualCluster(t)
			a := cluster.start("a")
			cluster.create("b", func(c *memberlist.Config) { c.Label = "staging" })
			time.Sleep(time.Minute)
			if asked && !a.Stats().Ready {
				t.Fatal("the node is not ready")
			}
			_, err := a.Join([]string{cluster.Addr("b")})
			if problems := a.Problems(); len(problems) != 1 || problems[0].Code != "join_refused" {
				t.Errorf("asked for readiness: %v; the problems are %v; Join: %v", asked, problems, err)
			}
		})
	}
}

// silentDelegate is a Delegate that does nothing.
type silentDelegate struct{}

func (*silentDelegate) NodeMeta(int) []byte             { return nil }
func (*silentDelegate) NotifyMsg([]byte)                {}
func (*silentDelegate) GetBroadcasts(int, int) [][]byte { return nil }
func (*silentDelegate) LocalState(bool) []byte          { return nil }
func (*silentDelegate) MergeRemoteState([]byte, bool)   {}

func TestDelegateIsThatOfConfig(t *testing.T) {
	for _, want := range []memberlist.Delegate{nil, new(silentDelegate)} {
		synctest.Test(t, func(t *testing.T) {
			if got := newVirtualCluster(t).start("a", func(c *memberlist.Config) { c.Delegate = want }).Delegate(); got != want {
				t.Errorf("got %T, want %T", got, want)
			}
		})
	}
}
