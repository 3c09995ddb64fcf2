package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/diagnose"
)

// wantProblem checks whether a node has a problem.
func wantProblem(t *testing.T, n *Node, code diagnose.Code, want bool) {
	t.Helper()
	problems := n.Memberlist().Problems()
	if slices.ContainsFunc(problems, func(p memberlist.Problem) bool { return p.Code == string(code) }) != want {
		t.Errorf("%s has the problems %v; want %s among them: %v", n.conf.Name, problems, code, want)
	}
}

func TestFullStoreIsAProblemUntilThereIsRoom(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		size  int
		ttl   time.Duration
		other bool // the member that does not write has the problem, too
	}{
		"small values":  {size: 1000, other: true},
		"large values":  {size: 300_000},
		"values expire": {size: 1000, ttl: 10 * time.Minute, other: true},
	} {
		t.Run(name, func(t *testing.T) {
			runWith(t, 2, Options{MaxBytes: 1 << 20}, func(t *testing.T, c *testCluster) {
				carts, stored := OpenMap[string](c.nodes[0], "carts"), 0
				OpenMap[string](c.nodes[1], "carts")
				time.Sleep(time.Second)
				for carts.PutTTL(fmt.Sprint(stored), strings.Repeat("x", test.size), test.ttl) == nil {
					stored++
				}
				time.Sleep(5 * time.Minute)
				wantProblem(t, c.nodes[0], diagnose.StoreFull, true)
				wantProblem(t, c.nodes[1], diagnose.StoreFull, test.other)
				if test.ttl > 0 {
					time.Sleep(5 * time.Minute)
				} else {
					for i := range stored / 2 {
						_ = carts.Delete(fmt.Sprint(i))
					}
				}
				time.Sleep(20 * time.Second)
				wantProblem(t, c.nodes[0], diagnose.StoreFull, false)
				wantProblem(t, c.nodes[1], diagnose.StoreFull, false)
			})
		})
	}
}

func TestValueThatCanNeverFitIsNoFullStore(t *testing.T) {
	t.Parallel()
	runWith(t, 1, Options{MaxBytes: 64 << 10}, func(t *testing.T, c *testCluster) {
		if err := OpenMap[string](c.nodes[0], "m").Put("k", strings.Repeat("x", 100<<10)); !errors.Is(err, ErrFull) {
			t.Fatalf("got %v, want ErrFull", err)
		}
		wantProblem(t, c.nodes[0], diagnose.StoreFull, false)
	})
}

func TestFullTopicsAreAProblem(t *testing.T) {
	t.Parallel()
	runWith(t, 1, Options{MaxBytes: 64 << 10}, func(t *testing.T, c *testCluster) {
		for topic := OpenTopic[string](c.nodes[0], "flood"); topic.Publish("x") == nil; {
		}
		wantProblem(t, c.nodes[0], diagnose.TopicsFull, true)
		time.Sleep(refusalMemory)
		wantProblem(t, c.nodes[0], diagnose.TopicsFull, false)
	})
}

func TestMapThatCannotBeOpenedIsAProblem(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		OpenMap[string](c.nodes[0], "m")
		wantProblem(t, c.nodes[0], diagnose.InvalidName, false)
		OpenMap[int](c.nodes[0], "m")
		wantProblem(t, c.nodes[0], diagnose.InvalidName, true)
	})
}

func TestHandlersThatHangAreAProblem(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		query := Query[int, int]{Name: "hangs"}
		_ = query.Handle(c.nodes[0], func(ctx context.Context, _ string, _ int) (int, error) {
			<-ctx.Done()
			return 0, nil
		})
		for range 300 {
			go query.Call(t.Context(), c.nodes[1], "n0", 0)
		}
		time.Sleep(6 * time.Second)
		wantProblem(t, c.nodes[0], diagnose.QueriesDropped, true)
		time.Sleep(2 * refusalMemory)
		wantProblem(t, c.nodes[0], diagnose.QueriesDropped, false)
	})
}
