package vivaldi_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/vivaldi"
	"github.com/memberlist/memberlist/internal/test/regions"
)

// world has nodes that each measure one round trip per second, like probes.
type world struct {
	rand  *rand.Rand
	nodes []vivaldi.Coordinate
	seen  []vivaldi.Coordinate // by node 0, in the latest ack of each node
	rtt   func(a, b int) time.Duration
	state func(node int) []byte // what a node states instead of its coordinate, or nil
}

func newWorld(n int) *world {
	return &world{
		rand: rand.New(rand.NewPCG(1, uint64(n))), nodes: slices.Repeat([]vivaldi.Coordinate{vivaldi.Initial()}, n),
		seen:  make([]vivaldi.Coordinate, n),
		rtt:   func(a, b int) time.Duration { return 2 * regions.Delay(a, b) },
		state: func(int) []byte { return nil },
	}
}

func (w *world) run(seconds int) {
	n := len(w.nodes)
	for range seconds {
		for a := range n {
			b := (a + 1 + w.rand.IntN(n-1)) % n
			stated := w.state(b)
			if stated == nil {
				stated = w.nodes[b].Append(nil)
			}
			other, ok := vivaldi.Parse(stated)
			if !ok {
				continue
			}
			jitter := time.Duration(w.rand.Float64() * 0.1 * float64(w.rtt(a, b)))
			w.nodes[a].Observe(other, w.rtt(a, b)+jitter, w.rand.Uint64())
			if a == 0 {
				w.seen[b] = other
			}
		}
	}
}

// medianError returns the median relative error of what node 0 estimates for
// all pairs of the nodes from first on.
func (w *world) medianError(first int) float64 {
	var errs []float64
	for a := first; a < len(w.nodes); a++ {
		for b := first; b < a; b++ {
			if w.seen[a].Valid() && w.seen[b].Valid() {
				errs = append(errs, math.Abs(w.seen[a].RTT(w.seen[b]).Seconds()/w.rtt(a, b).Seconds()-1))
			}
		}
	}
	slices.Sort(errs)
	return errs[len(errs)/2]
}

func (w *world) wantError(t *testing.T, first int, most float64) {
	t.Helper()
	got := w.medianError(first)
	t.Logf("%d nodes: median error %.1f %%", len(w.nodes), 100*got)
	if got > most {
		t.Errorf("want at most %.0f %%", 100*most)
	}
}

func TestEstimatesAfterFiveMinutes(t *testing.T) {
	for _, n := range []int{regions.Count, 3 * regions.Count, 6 * regions.Count} {
		w := newWorld(n)
		w.run(300)
		w.wantError(t, 1, 0.15)
	}
}

func TestEstimatesInOneDataCenter(t *testing.T) {
	w := newWorld(30)
	w.rtt = func(a, b int) time.Duration {
		if a%3 == b%3 {
			return 200 * time.Microsecond
		}
		return time.Millisecond
	}
	w.run(300)
	w.wantError(t, 1, 0.15)
}

func TestEstimatesFollowTheNetwork(t *testing.T) {
	w := newWorld(3 * regions.Count)
	w.run(300)
	w.rtt = func(a, b int) time.Duration { return 2 * regions.Delay(7*a, 7*b) } // nearly all nodes move
	w.run(300)
	w.wantError(t, 1, 0.15)
}

func TestRecoversFromLateAck(t *testing.T) {
	w := newWorld(5)
	w.rtt = func(int, int) time.Duration { return 200 * time.Microsecond }
	for i := range w.nodes { // the processes were busy when they started
		w.nodes[i].Observe(vivaldi.Initial(), 400*time.Millisecond, uint64(i))
	}
	w.run(120)
	w.wantError(t, 1, 0.15)
}

func TestWrongCoordinatesSpoilNothing(t *testing.T) {
	const liar = 1
	for name, lie := range map[string]func(r *rand.Rand) []byte{
		"far away":  func(*rand.Rand) []byte { return []byte{0x7f, 0, 0, 0x7f, 0, 0, 0x80, 0, 0, 0, 0, 0, 0} },
		"very high": func(*rand.Rand) []byte { return []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 0x7f, 0, 0, 0} },
		"plausible": func(r *rand.Rand) []byte {
			return []byte{byte(r.IntN(3) - 1), 0, 0, byte(r.IntN(3) - 1), 0, 0, 0, 0, 0, 0, 0, 0, 0}
		},
		"never moves": func(*rand.Rand) []byte { return make([]byte, vivaldi.Size) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(regions.Count)
			w.state = func(node int) []byte {
				if node != liar {
					return nil
				}
				return lie(w.rand)
			}
			w.run(300)
			w.wantError(t, liar+1, 0.15)
		})
	}
}

// FuzzObserve checks that no input makes a coordinate invalid, or moves it by
// more than twice the measured time.
func FuzzObserve(f *testing.F) {
	f.Add(vivaldi.Initial().Append(nil), int64(time.Millisecond))
	f.Add([]byte{0x7f, 0xff, 0xff, 0x80, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0}, int64(0))
	f.Add(make([]byte, vivaldi.Size), int64(math.MaxInt64))
	f.Fuzz(func(t *testing.T, b []byte, rtt int64) {
		other, ok := vivaldi.Parse(b)
		if ok != other.Valid() {
			t.Fatalf("Parse returns %v, %v", other, ok)
		}
		if !ok {
			return
		}
		c := vivaldi.Initial()
		c.Observe(other, time.Duration(rtt), 1)
		sent, ok := vivaldi.Parse(c.Append(nil))
		if moved := sent.RTT(vivaldi.Initial()); !ok || moved < 0 || moved/2 > max(time.Duration(rtt), time.Millisecond) {
			t.Fatalf("a sample of %v has moved the coordinate by %v to %v", time.Duration(rtt), moved, c)
		}
	})
}

// With three regions, a node has many positions that fit its distances to the
// other two. Only its neighbors can pull it to the right one.
func TestNeighborsAreNearest(t *testing.T) {
	const ms = time.Millisecond
	between := [3][3]time.Duration{{0, 80 * ms, 150 * ms}, {80 * ms, 0, 110 * ms}, {150 * ms, 110 * ms, 0}}
	for _, n := range []int{6, 12, 30} {
		var worst time.Duration
		for seed := range uint64(20) {
			w := newWorld(n)
			w.rand = rand.New(rand.NewPCG(seed, 0))
			w.rtt = func(a, b int) time.Duration { return max(between[a%3][b%3], 400*time.Microsecond) }
			w.run(300)
			for a := range n {
				for b := a + 3; b < n; b += 3 {
					worst = max(worst, w.nodes[a].RTT(w.nodes[b]))
				}
			}
		}
		t.Logf("%d nodes: neighbors at 0.4 ms are estimated at up to %v", n, worst)
		if worst > 20*ms {
			t.Error("want at most 20 ms")
		}
	}
}
