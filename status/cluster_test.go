package status_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/status"
)

// TestCreated checks that a program can serve the readiness probe while Start
// waits for a seed that does not run.
func TestCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		created := make(chan *memberlist.Memberlist, 1)
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.Transport, conf.LogOutput = "a", network.Transport("a"), io.Discard
		n := cluster.New(conf, cluster.Options{
			Seeds:   func(context.Context) ([]string, error) { return []string{network.Addr("b")}, nil },
			Created: func(list *memberlist.Memberlist) { created <- list },
		})
		ctx, cancel := context.WithCancel(t.Context())
		started := make(chan error)
		go func() { started <- n.Start(ctx) }()
		list := <-created
		time.Sleep(time.Second)
		if code := get(status.Handler(list), "/ready", "").Code; code != 503 || n.Memberlist() != list {
			t.Errorf("while Start waits, the readiness probe has status %d, and Memberlist returns %v", code, n.Memberlist())
		}
		cancel()
		if err := <-started; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// TestDropsAreCounted fills the store of a member, so that it drops what others
// send. Stats and the metrics must show the number and the reason.
func TestDropsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		var maps []*cluster.Map[int]
		var lists []*memberlist.Memberlist
		for i, name := range []string{"a", "b"} {
			conf := network.Config(name)
			n := cluster.New(conf, cluster.Options{
				Seeds:    func(context.Context) ([]string, error) { return []string{network.Addr("a")}, nil },
				MaxBytes: []int{1 << 20, 4096}[i],
			})
			t.Cleanup(func() { n.Close() })
			if err := n.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			maps, lists = append(maps, cluster.OpenMap[int](n, "m")), append(lists, n.Memberlist())
		}
		for i := range 100 {
			if err := maps[0].Put(fmt.Sprint("key", i), i); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		if dropped := lists[1].Stats().Dropped; dropped["shared data: store full"] == 0 {
			t.Errorf("dropped according to Stats: %v", dropped)
		}
		if metrics := get(status.Handler(lists[1]), "/metrics", "").Body.String(); !strings.Contains(metrics, "store full") {
			t.Errorf("the metrics do not contain the reason:\n%s", metrics)
		}
	})
}

// The check of b fails, then that of a, and then b drains. Everything that an
// operator reads must show it.
func TestStatusIsShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		var failing [2]atomic.Bool
		var nodes [2]*cluster.Node
		for i, name := range []string{"a", "b"} {
			nodes[i] = cluster.New(network.Config(name), cluster.Options{
				Seeds: func(context.Context) ([]string, error) { return []string{network.Addr("a")}, nil },
				Tags:  map[string]string{"role": "web"},
				Check: func(context.Context) error {
					if failing[i].Load() {
						return errors.New("no database")
					}
					return nil
				},
			})
			defer nodes[i].Close()
			if err := nodes[i].Start(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		a, b := status.Handler(nodes[0].Memberlist()), status.Handler(nodes[1].Memberlist())
		want := func(h http.Handler, path string, code int, text string) {
			t.Helper()
			time.Sleep(5 * time.Second)
			if w := get(h, path, ""); w.Code != code || !strings.Contains(w.Body.String(), text) {
				t.Errorf("%s: want %d and %q, got %d %s", path, code, text, w.Code, w.Body)
			}
		}
		want(b, "/ready", 200, "ready\n")
		failing[1].Store(true)
		want(b, "/ready", 503, "not ready: unhealthy: no database")
		want(b, "/explain?member=b", 200, "no database")
		want(b, "/metrics", 200, `memberlist_problems{code="check_failing",severity="warning"} 1`)
		want(a, "/explain?member=b", 200, "Its status is unhealthy. Its check fails: no database.")
		want(a, "/metrics", 200, `memberlist_cluster_members{status="unhealthy"} 1`)
		want(a, "/json", 200, `"status":"unhealthy","check":"no database","tags":{"role":"web"}`)
		want(a, "/", 200, "unhealthy: no database")
		failing[0].Store(true)
		want(b, "/ready", 200, "ready: unhealthy: no database") // no member is healthy
		if err := nodes[1].Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		want(b, "/ready", 503, "not ready: draining")
		want(b, "/json", 200, "Not ready: draining.")
	})
}

// An unhealthy node is not ready while it waits for the status of another member.
// Here the other member never tells one, so the node serves in the end.
func TestUnhealthyAmongUnknownMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		node := cluster.New(network.Config("a"), cluster.Options{Check: func(context.Context) error { return errors.New("no database") }})
		defer node.Close()
		other, err := memberlist.Create(network.Config("b"))
		if err != nil {
			t.Fatal(err)
		}
		defer other.Shutdown()
		if err := node.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if _, err := other.Join([]string{network.Addr("a")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if w := get(status.Handler(node.Memberlist()), "/ready", ""); w.Code != 503 || !strings.Contains(w.Body.String(), "no database") {
			t.Errorf("got %d %s", w.Code, w.Body)
		}
		time.Sleep(10 * time.Second)
		if w := get(status.Handler(node.Memberlist()), "/ready", ""); w.Code != 200 {
			t.Errorf("the node serves, but answers %d %s", w.Code, w.Body)
		}
	})
}

// A member fails while nobody looks at the page. Its zone and its tags are shown
// long after the node has forgotten them.
func TestLabelsOfFailedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		var lists []*memberlist.Memberlist
		for _, name := range []string{"a", "b"} {
			conf := network.Config(name)
			conf.Zone = name
			node := cluster.New(conf, cluster.Options{
				Seeds: func(context.Context) ([]string, error) { return []string{network.Addr("a")}, nil },
				Tags:  map[string]string{"version": name},
			})
			defer node.Close()
			if err := node.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			lists = append(lists, node.Memberlist())
		}
		h := status.Handler(lists[0])
		time.Sleep(15 * time.Second)
		lists[1].Shutdown()
		time.Sleep(2 * time.Minute)
		if text := get(h, "/json", "").Body.String(); !strings.Contains(text, `"code":"process_ended","tags":{"version":"b"},"zone":"b"`) {
			t.Errorf("got %s", text)
		}
		if text := get(status.Handler(lists[0]), "/json", "").Body.String(); !strings.Contains(text, `"tags":{"version":"b"}`) {
			t.Errorf("a page that has never seen the member alive has %s", text)
		}
	})
}
