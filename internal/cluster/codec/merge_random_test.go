package codec_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// The types of two versions of a program. X has the fields that only the newer one knows.
type (
	older struct{}
	newer struct {
		Size  int    `json:",omitempty"`
		Owner string `json:",omitempty"`
	}
	line[X any] struct {
		Name  string `json:",omitempty"`
		Count int    `json:",string"`
		More  X      `json:",embed"`
	}
	shelf[X any] struct {
		Top, Low line[X]  `json:",omitzero"`
		Gift     *line[X] `json:",omitempty"`
		List     []line[X]
		Pair     [2]line[X]
		ByName   map[string]*line[X] `json:",omitempty"`
		More     X                   `json:",embed"`
	}
	// decoded is a shelf with its own decoder.
	decoded[X any] shelf[X]
	shop[X any]    struct {
		Plain   shelf[X] `json:"plain"`
		Decoded decoded[X]
		Nested  []shelf[X]
	}
)

func (d *decoded[X]) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, (*shelf[X])(d)) }

// The old version stores what the new one would store after the same code, or refuses.
func TestOldVersionUpdatesLikeNewOne(t *testing.T) {
	r, refused, runs := longtest.Rand(t), 0, longtest.Pick(300, 1000)
	for range runs {
		// With few names and counts, many lines are equal. Several steps could then undo
		// each other in the known fields, which no update can notice.
		s := script{seed: r.Uint64(), steps: 1 + r.IntN(3), onlyCertain: r.IntN(3) == 0}
		if !s.onlyCertain && r.IntN(2) == 0 {
			s.steps, s.hasEquals = 1, true
		}
		want := newShop(r, s.hasEquals)
		stored := mustJSON(want)
		runScript(s, &want)
		isVisible := false
		got := update(t, strings.Replace(stored, `"plain"`, `"PLAIN"`, r.IntN(2)), func(v *shop[older]) {
			before := mustJSON(v)
			runScript(s, v)
			isVisible = mustJSON(v) != before
		})
		var read shop[newer]
		switch {
		case strings.HasPrefix(got, "refuses") && !s.onlyCertain:
			refused++
		case json.Unmarshal([]byte(got), &read) != nil || isVisible && mustJSON(read) != mustJSON(want):
			t.Fatalf("%+v changes\n%s into\n%s, want\n%s", s, stored, got, mustJSON(want))
		}
	}
	if refused == 0 || refused > runs/2 {
		t.Errorf("%d of %d updates were refused", refused, runs)
	}
}

func mustJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(b)
}

func newShop(r *rand.Rand, hasEquals bool) shop[newer] {
	serial := 0
	newLine := func() line[newer] {
		serial++
		l := line[newer]{Name: fmt.Sprint("n", serial), Count: r.IntN(2)}
		if hasEquals {
			l.Name = l.Name[:r.IntN(2)]
		}
		if r.IntN(3) > 0 {
			l.More = newer{serial, l.Name}
		}
		return l
	}
	newShelf := func() shelf[newer] {
		s := shelf[newer]{Top: newLine(), Low: newLine(), Gift: new(newLine()), Pair: [2]line[newer]{newLine(), newLine()}, More: newLine().More}
		s.ByName = map[string]*line[newer]{"a": new(newLine()), "b": new(newLine())}
		for range 3 + r.IntN(2) {
			s.List = append(s.List, newLine())
		}
		return s
	}
	return shop[newer]{newShelf(), decoded[newer](newShelf()), []shelf[newer]{newShelf()}}
}

// script describes the code that both versions run.
type script struct {
	seed        uint64
	steps       int
	hasEquals   bool
	onlyCertain bool // it leaves no doubt, so the update must succeed
}

func runScript[X any](s script, v *shop[X]) {
	r := rand.New(rand.NewPCG(s.seed, 0))
	shelves := []*shelf[X]{&v.Plain, (*shelf[X])(&v.Decoded), &v.Nested[0]}
	mayAdd := r.IntN(2) == 0
	for step := range s.steps {
		fresh := line[X]{Name: fmt.Sprint("new", step)}
		added := fresh
		if s.hasEquals { // only where nothing is removed: an equal replacement is invisible
			added.Name = "n"
		}
		var steps []func()
		switch from := shelves[r.IntN(2)]; {
		case s.onlyCertain && mayAdd:
			steps = slices.Concat(changes(r, from), additions(r, from, fresh))
		case s.onlyCertain:
			steps = slices.Concat(changes(r, from), removals(r, from))
		default:
			from = shelves[r.IntN(3)]
			steps = slices.Concat(changes(r, from), additions(r, from, added), removals(r, from))
			steps = append(steps, doubtful(r, from, shelves[r.IntN(3)], fresh)...)
			if s.steps == 1 { // a swap and a change of both look like two changes
				steps = append(steps, swaps(from)...)
			}
		}
		steps[r.IntN(len(steps))]()
	}
}

// changes returns the steps that change lines outside of lists, or reorder a list.
func changes[X any](r *rand.Rand, s *shelf[X]) []func() {
	return []func(){
		func() { s.Top.Count++ },
		func() { s.Low.Name, s.Low.Count = "", 0 },
		func() { slices.Reverse(s.List) },
		func() { slices.Reverse(s.Pair[:]) },
		func() {
			for _, key := range slices.Sorted(maps.Keys(s.ByName)) {
				s.ByName[key].Name += "!"[:r.IntN(2)]
			}
		},
	}
}

func additions[X any](r *rand.Rand, s *shelf[X], fresh line[X]) []func() {
	return []func(){
		func() { s.List = slices.Insert(s.List, r.IntN(len(s.List)+1), fresh) },
		func() { s.ByName[fresh.Name] = &fresh },
	}
}

func removals[X any](r *rand.Rand, s *shelf[X]) []func() {
	return []func(){
		func() { take(r, s) },
		func() { delete(s.ByName, "a") },
		func() { s.Gift = nil },
	}
}

// doubtful returns the steps that change an element, or move a line to a new place.
func doubtful[X any](r *rand.Rand, s, other *shelf[X], fresh line[X]) []func() {
	return []func(){
		func() { s.List[r.IntN(len(s.List))].Count++ },
		func() { s.List[r.IntN(len(s.List))] = line[X]{Name: fresh.Name, Count: 9} },
		func() { s.List = append(s.List[1:], fresh) },
		func() { s.Pair = [2]line[X]{s.Pair[1], fresh} },
		func() { moved := take(r, s); moved.Count += r.IntN(2); other.List = append(other.List, moved) },
		func() { other.ByName["from list "+fresh.Name] = new(take(r, s)) },
		func() {
			if l := s.ByName["b"]; l != nil {
				delete(s.ByName, "b")
				other.ByName["renamed "+fresh.Name] = l
			}
		},
	}
}

func swaps[X any](s *shelf[X]) []func() {
	return []func(){
		func() { s.Top, s.Low = s.Low, s.Top },
		func() { s.ByName["a"], s.ByName["b"] = s.ByName["b"], s.ByName["a"] },
		func() { s.Top, s.List[0] = s.List[0], s.Top },
	}
}

// take removes a line from the list.
func take[X any](r *rand.Rand, s *shelf[X]) line[X] {
	i := r.IntN(len(s.List))
	l := s.List[i]
	s.List = slices.Delete(s.List, i, i+1)
	return l
}
