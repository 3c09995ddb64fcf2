package cluster_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/disktest"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

var churnRate = flag.Int("churn", 10, "deletions per second in TestChurn; with 500, MaxBytes has its default")

// jobQueue is a cluster whose keys come and go. Whatever their rate is, their
// tombstones fill the store in 11 minutes.
type jobQueue struct {
	t     *testing.T
	net   *memberlisttest.Network
	rate  int // keys per second
	nodes map[string]*cluster.Node
	disks map[string]*disktest.FS // only members whose names begin with "db" use theirs
	count int                     // of the keys so far
}

func runJobQueue(t *testing.T, rate int, f func(*testing.T, *jobQueue)) {
	synctest.Test(t, func(t *testing.T) {
		q := &jobQueue{t: t, net: testbed.Network(t), rate: rate, nodes: map[string]*cluster.Node{}, disks: map[string]*disktest.FS{}}
		q.net.SetAll(memberlisttest.Conditions{Latency: 500 * time.Microsecond})
		defer func() {
			for name := range q.nodes {
				q.shutDown(name)
			}
			time.Sleep(time.Minute) // until all dials have returned
		}()
		f(t, q)
	})
}

func (q *jobQueue) must(err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q *jobQueue) start(names ...string) {
	for _, name := range names {
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.Transport, conf.Slog = name, q.net.Transport(name), slog.New(slog.DiscardHandler)
		var seeds []string
		for other := range q.nodes {
			seeds = append(seeds, q.net.Addr(other))
		}
		opts := cluster.Options{MaxBytes: int(64 << 20 * int64(q.rate) / 500), Seeds: func(context.Context) ([]string, error) { return seeds, nil }}
		if q.disks[name] == nil {
			q.disks[name] = disktest.New()
		}
		if strings.HasPrefix(name, "db") {
			opts.Dir = "/node"
		}
		q.nodes[name] = cluster.New(conf, opts)
		cluster.SetComputer(q.nodes[name], q.disks[name], 0)
		q.jobs(name)
		q.must(q.nodes[name].Start(q.t.Context()))
	}
}

func (q *jobQueue) jobs(name string) *cluster.Map[int] {
	return cluster.OpenMap[int](q.nodes[name], "jobs")
}

func (q *jobQueue) close(name string) {
	q.must(q.nodes[name].Close())
	delete(q.nodes, name)
}

func (q *jobQueue) shutDown(name string) {
	_ = q.nodes[name].Memberlist().Shutdown()
	_ = q.nodes[name].Close()
	delete(q.nodes, name)
}

func (q *jobQueue) crash(names ...string) {
	for _, name := range names {
		q.net.Crash(name)
	}
	for _, name := range names {
		q.shutDown(name)
	}
}

// churn puts keys and deletes them a second later, until a write fails.
func (q *jobQueue) churn(name string, d time.Duration) error {
	jobs, key := q.jobs(name), func(i int) string { return fmt.Sprintf("%036d", i) }
	for range d / time.Second {
		for range q.rate {
			q.count++
			if err := errors.Join(jobs.Put(key(q.count), 1), jobs.Delete(key(q.count-q.rate))); err != nil {
				return fmt.Errorf("%w: %s", err, q.problem(name))
			}
		}
		time.Sleep(time.Second)
	}
	return nil
}

// problem returns the text of a member's problem store_full, or "".
func (q *jobQueue) problem(name string) string {
	for _, p := range q.nodes[name].Memberlist().Problems() {
		if p.Code == memberlist.CodeStoreFull {
			return p.Text
		}
	}
	return ""
}

// idleBytes returns what the members send in five minutes.
func (q *jobQueue) idleBytes() uint64 {
	sent := func() (bytes uint64) {
		for _, node := range q.nodes {
			s := node.Memberlist().Stats()
			bytes += s.Packets.OutBytes + s.Streams.OutBytes
		}
		return bytes
	}
	time.Sleep(3 * time.Minute)
	before := sent()
	time.Sleep(5 * time.Minute)
	return sent() - before
}

func TestWhoBlocksEviction(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		depart   func(*jobQueue)
		obstacle string
	}{
		"crash":             {depart: func(q *jobQueue) { q.crash("b") }},
		"all others crash":  {depart: func(q *jobQueue) { q.start("c", "d", "e"); time.Sleep(time.Minute); q.crash("b", "c", "d", "e") }},
		"crash after Start": {depart: func(q *jobQueue) { q.start("c"); q.crash("c") }},
		"the same after a lost host": {depart: func(q *jobQueue) {
			q.net.Partition([]string{"b"})
			time.Sleep(time.Minute)
			q.shutDown("b")
			q.must(q.nodes["a"].Memberlist().ForceRemove("b"))
			q.start("c")
			q.crash("c")
		}},
		"Shutdown":         {depart: func(q *jobQueue) { q.shutDown("b") }},
		"partition":        {func(q *jobQueue) { q.net.Partition([]string{"b"}) }, "b"},
		"firewall":         {func(q *jobQueue) { q.net.SetAll(memberlisttest.Conditions{NoUDP: true, Refuse: 1}) }, "b"},
		"Close with a Dir": {func(q *jobQueue) { q.start("db"); q.close("db") }, "db"},
	} {
		t.Run(name, func(t *testing.T) {
			runJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
				q.start("a", "b")
				time.Sleep(time.Minute)
				test.depart(q)
				time.Sleep(time.Minute)
				q.rate *= 100
				if err := q.churn("a", time.Minute); !errors.Is(err, cluster.ErrFull) || !strings.Contains(err.Error(), "too recent") {
					t.Fatalf("a burst of deletions has got %v", err)
				}
				time.Sleep(3 * time.Minute)
				if test.obstacle != "" {
					advice := fmt.Sprintf(": memberlist remove %s %s", q.net.Addr("a"), test.obstacle)
					if err := q.churn("a", 3*time.Second); !errors.Is(err, cluster.ErrFull) || !strings.Contains(err.Error(), advice) {
						t.Fatalf("got %v, want ErrFull because of %s", err, test.obstacle)
					}
					q.must(q.nodes["a"].Memberlist().ForceRemove(test.obstacle))
				}
				if text := q.problem("a"); text != "" {
					t.Error(text)
				}
				q.must(q.churn("a", 3*time.Second))
			})
		})
	}
}

// The deletes would fill the store 9 minutes after a departure.
func TestWarningPrecedesFullStore(t *testing.T) {
	t.Parallel()
	runJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		wantSeverities := func(want ...memberlist.Severity) {
			t.Helper()
			var got []memberlist.Severity
			for _, p := range q.nodes["a"].Memberlist().Problems() {
				if p.Code == memberlist.CodeStoreFull && strings.Contains(p.Text, "db") {
					got = append(got, p.Severity)
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("the problems that name the member are %v, want %v: %s", got, want, q.problem("a"))
			}
		}
		q.start("a", "db")
		q.must(q.churn("a", 3*time.Minute))
		q.close("db")
		q.must(q.churn("a", 2*time.Minute))
		wantSeverities() // it may just restart
		q.must(q.churn("a", 3*time.Minute))
		wantSeverities(memberlist.SeverityWarning)
		if err := q.churn("a", 5*time.Minute); !errors.Is(err, cluster.ErrFull) {
			t.Fatalf("got %v, want ErrFull", err)
		}
		wantSeverities(memberlist.SeverityCritical)
		q.must(q.nodes["a"].Memberlist().ForceRemove("db"))
		q.must(q.churn("a", 3*time.Second))
		wantSeverities()
	})
}

// The names are as long as those of pods get.
func TestAdviceNamesAllAbsentMembers(t *testing.T) {
	t.Parallel()
	runJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.start("a")
		command := ": memberlist remove " + q.net.Addr("a")
		for i := range 15 {
			name := fmt.Sprintf("db-%060d", i)
			q.start(name)
			q.close(name)
			q.must(q.churn("a", 5*time.Second))
			command += " " + name
		}
		if err := q.churn("a", time.Hour); !errors.Is(err, cluster.ErrFull) || !strings.HasSuffix(err.Error(), command) {
			t.Errorf("got %v, want ErrFull and the advice%s", err, command)
		}
	})
}

// In each round, a member crashes, a job joins, and all members are replaced.
func TestChurn(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	runJobQueue(t, *churnRate, func(t *testing.T, q *jobQueue) {
		q.start("db", "web0")
		idle := q.idleBytes()
		for round := range 6 {
			old, web, job := fmt.Sprint("web", round), fmt.Sprint("web", round+1), fmt.Sprint("job", round)
			q.start(web)
			for _, step := range []func(){
				func() { q.close(old) },
				func() { q.close("db") },
				func() { q.start("db") },
				func() { q.start(job) },
				func() { q.close(job) },
				func() { q.start(job + "x") },
				func() { q.crash(job + "x") },
			} {
				step()
				q.must(q.churn(web, time.Minute))
			}
			q.checkSizes()
		}
		after := q.idleBytes()
		t.Logf("idle traffic: %d bytes before, %d after", idle, after)
		if after > idle+idle/5 {
			t.Error("the idle traffic has grown")
		}
	})
}

// checkSizes checks the member "db". The heap is that of the whole process.
func (q *jobQueue) checkSizes() {
	var heap runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&heap)
	s, disk := q.nodes["db"].InspectStore(), 0
	for _, content := range q.disks["db"].Files() {
		disk += len(content)
	}
	q.t.Logf("%d keys: heap %d MB, disk %d kB, %+v", q.count, heap.HeapAlloc/1e6, disk/1000, s)
	if s.LiveBytes+s.TombstoneBytes > s.MaxBytes+s.MaxBytes/16 || disk > s.MaxBytes+1<<20 || q.problem("db") != "" {
		q.t.Errorf("the store or the disk exceeds its limit: %s", q.problem("db"))
	}
}
