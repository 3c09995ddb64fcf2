package kvcheck

// This file says what a KV does with one key, if calls do not overlap.

import (
	"hash/maphash"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/memberlist/memberlist/cluster"
)

type operation string

const (
	get      operation = "Get"
	touch    operation = "Touch"
	put      operation = "Put"
	create   operation = "Create"
	swap     operation = "CompareAndSwap"
	remove   operation = "Delete"
	removeIf operation = "CompareAndDelete"
	add      operation = "AddUpTo"
	upsert   operation = "Upsert" // adds to the value
	list     operation = "Keys"   // see listings_test.go
)

// never is the end of an uncertain call, and of a value without a TTL.
const never = time.Duration(math.MaxInt64)

// rounding is how much sooner a value may expire. Each owner that writes it again
// rounds its TTL down to milliseconds.
const rounding = 20 * time.Millisecond

// lateness is how much later a value may expire. A replica counts the TTL from the
// value's arrival, and a stall or a partition delays that.
const lateness = 15 * time.Second

type input struct {
	op           operation
	key          int
	from         string
	value, limit int64
	revision     uint64 // expected by swap and removeIf
	ttl          time.Duration
	keepsTTL     bool // upsert sets ttl only for a key without a value
	at           time.Duration
}

type output struct {
	err      error // nil, ErrNotFound, ErrConflict, ErrLimit or ErrUncertain
	value    int64
	revision uint64
	at       time.Duration
}

// state is the state of a key. Values are positive, so 0 means none.
type state struct {
	value    int64
	revision uint64        // the highest one so far
	isUnseen bool          // an uncertain call has written the value, so its revision is higher
	expires  time.Duration // not before this time
	gone     time.Duration // a call that begins later does not find the value
	now      time.Duration // at least: the latest expiry
}

// model is not deterministic, because it does not know exactly when a value expires.
// It checks that none expires early or much too late, and that none returns.
var model = (&porcupine.NondeterministicModel{
	Init: func() []any { return []any{state{}} },
	Step: func(s, i, o any) (possible []any) {
		old, in, out := s.(state), i.(input), o.(output)
		if in.op == list {
			return old.afterListing(in, out)
		}
		for _, before := range old.during(in.at, out.at) {
			if after, ok := before.step(in, out); ok {
				possible = append(possible, after)
			}
		}
		return possible
	},
	// Each order of uncertain additions leads to other states, so the search needs an index.
	Hash: func(s any) uint64 { return maphash.Comparable(hashSeed, s.(state)) },
}).ToModel()

var hashSeed = maphash.MakeSeed()

// during returns the states that a call can find.
func (s state) during(begin, end time.Duration) []state {
	expired := state{revision: s.revision, now: s.expires}
	switch {
	case end < s.now:
		return nil
	case s.value == 0 || s.expires == never || end < s.expires:
		return []state{s}
	case begin > s.gone:
		return []state{expired}
	}
	return []state{s, expired}
}

// afterListing returns s, if a loop over Keys can have this result. A value that has
// expired for the loop can still last on the next owner.
func (s state) afterListing(in input, out output) []any {
	if slices.ContainsFunc(s.during(in.at, out.at), func(s state) bool { return (s.value != 0) == (out.err == nil) }) {
		return []any{s}
	}
	return nil
}

// step returns the state after a call, and whether the call's result fits.
func (s state) step(in input, out output) (state, bool) {
	next, err := s.apply(in, out.at)
	switch {
	case out.err == cluster.ErrUncertain:
		return next, true
	case out.err != err:
		return s, false
	case in.op == remove || in.op == removeIf:
		return next, true
	case next.value == 0:
		return next, out.value == 0 && out.revision == 0
	case next.isUnseen && out.revision > next.revision:
		next.revision, next.isUnseen = out.revision, false
	}
	return next, !next.isUnseen && out.value == next.value && out.revision == next.revision
}

// expiry returns the earliest and the latest end of a TTL that a call sets.
func (in input) expiry(end time.Duration) (earliest, latest time.Duration) {
	switch {
	case in.ttl == 0:
		return never, never
	case end == never:
		return in.at + in.ttl - rounding, never
	}
	return in.at + in.ttl - rounding, end + in.ttl + in.ttl/16 + lateness // Touch may add a sixteenth
}

// apply returns the state after a call that ends at the given time, and the call's error.
func (s state) apply(in input, end time.Duration) (state, error) {
	exists := s.value != 0
	expires, gone := in.expiry(end)
	matches := !s.isUnseen && s.revision == in.revision
	switch {
	case in.op == add && s.value+in.value > in.limit:
		return s, cluster.ErrLimit
	case in.op == put, !exists && (in.op == create || in.op == add || in.op == upsert):
		return state{in.value, s.revision, true, expires, gone, s.now}, nil
	case in.op == upsert && !in.keepsTTL:
		return state{s.value + in.value, s.revision, true, expires, gone, s.now}, nil
	case in.op == add, in.op == upsert:
		s.value, s.isUnseen = s.value+in.value, true
	case in.op == remove, in.op == removeIf && exists && matches:
		return state{revision: s.revision, now: s.now}, nil
	case !exists:
		return s, cluster.ErrNotFound
	case in.op == touch:
		s.expires, s.gone = max(s.expires, expires), max(s.gone, gone)
	case in.op == swap && matches:
		s.value, s.isUnseen = in.value, true
	case in.op != get:
		return s, cluster.ErrConflict
	}
	return s, nil
}
