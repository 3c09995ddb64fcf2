package everyday

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

const (
	ms = time.Millisecond
	kB = 1000
	mB = 1000 * kB
)

// row is one service under one condition.
type row struct {
	name  string
	short bool // the row also runs without the long tests

	// varies is for a row whose figures depend on a handful of requests: those
	// that happen to meet a crash, or the slowest of a few hundred. Its limits
	// then apply to the median of three runs. What must not happen at all
	// must not happen in any.
	varies bool

	service service
	pods    int             // at the start, named w0, w1 and so on
	options cluster.Options // of each pod
	before  condition       // unless nil, it runs before the measurement
	rate    int             // of requests per second, to random ready pods
	during  condition       // the measurement lasts until it returns

	// The budget. In addition, no row may lose an acknowledged write.
	others   limits // for requests that need nothing that is in trouble
	troubled limits // for the remaining ones
	bytes    int64  // all traffic, per request
	heap     int64  // live bytes per pod, at the end of the condition
}

// limits is the budget of a class of requests.
type limits struct {
	failed int // in percent
	p99    time.Duration
}

// result is what a row has measured. The fields are like those of the budget.
type result struct {
	others, troubled tally
	bytes, heap      int64
	lost             int
}

// run runs rows one after the other, because they share the heap.
func run(t *testing.T, rows ...row) {
	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) {
			if !r.short {
				longtest.Require(t)
			}
			seeds := 1
			if r.varies {
				seeds = 3
			}
			var runs []result
			longtest.ForEachSeed(t, seeds, func(t *testing.T, _ uint64) {
				var got result
				synctest.Test(t, func(t *testing.T) { got = r.measure(t) })
				runs, table = append(runs, got), append(table, got.format(r.name))
			})
			if len(runs) == 0 {
				t.Skip("-run has selected none of its seeds")
			}
			r.check(t, runs)
		})
	}
}

func (r row) measure(t *testing.T) (got result) {
	emptyHeap := liveHeap()
	f := startFleet(t, r.pods, r.service, r.options)
	defer f.close()
	if r.before != nil {
		r.before(f)
	}

	f.sent.Store(0)
	ctx, stopClients := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	clients.Go(func() { f.sendRequests(ctx, r.rate) })
	r.during(f)
	synctest.Wait()
	got.heap = (liveHeap() - emptyHeap) / int64(len(f.running()))
	stopClients()
	clients.Wait()
	got.others, got.troubled = f.others, f.troubled
	got.bytes = f.sent.Load() / int64(got.others.count()+got.troubled.count())

	if s, ok := r.service.(stateful); ok {
		time.Sleep(20 * time.Second) // until the replicas have converged
		for _, p := range f.running() {
			got.lost = max(got.lost, s.lost(p))
		}
		s.reset()
	}
	return got
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties each sync.Pool
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func (r row) check(t *testing.T, runs []result) {
	var others, troubled []*tally
	for _, got := range runs {
		others, troubled = append(others, &got.others), append(troubled, &got.troubled)
		if got.bytes > r.bytes {
			t.Errorf("%d bytes per request, want at most %d", got.bytes, r.bytes)
		}
		if got.heap > r.heap {
			t.Errorf("%d kB of heap per pod, want at most %d", got.heap/kB, r.heap/kB)
		}
		if got.lost > 0 {
			t.Errorf("%d acknowledged writes are lost", got.lost)
		}
	}
	r.others.check(t, "other", others)
	r.troubled.check(t, "troubled", troubled)
}

func (l limits) check(t *testing.T, class string, runs []*tally) {
	slices.SortFunc(runs, func(a, b *tally) int { return cmp.Compare(a.p99(), b.p99()) })
	if p99 := runs[len(runs)/2].p99(); p99 > l.p99 {
		t.Errorf("the p99 of %s requests is %v, want at most %v", class, p99, l.p99)
	}
	slices.SortFunc(runs, func(a, b *tally) int { return cmp.Compare(a.failed*b.count(), b.failed*a.count()) })
	got := runs[len(runs)/2]
	if l.failed == 0 {
		got = runs[len(runs)-1]
	}
	if 100*got.failed > l.failed*got.count() {
		t.Errorf("%d of %d %s requests fail, want at most %d %%; the first: %v", got.failed, got.count(), class, l.failed, got.firstErr)
	}
	if got.count() == 0 && l != (limits{}) {
		t.Errorf("%s requests have a budget, but there were none", class)
	}
}

// table has a line of Markdown for each run of a row.
var table []string

func (r result) format(name string) string {
	return fmt.Sprintf("| %s | %s | %s | %d | %d | %.1f |",
		name, r.others.format(), r.troubled.format(), r.lost, r.bytes, float64(r.heap)/mB)
}

func TestMain(m *testing.M) {
	m.Run()
	fmt.Println("| service, condition | others: failed | p99, ms | troubled: failed | p99, ms | lost writes | bytes per request | MB per pod |")
	fmt.Println("|---|--:|--:|--:|--:|--:|--:|--:|")
	for _, line := range table {
		fmt.Println(line)
	}
}
