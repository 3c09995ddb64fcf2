package succession

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func keeper(name string) Keeper { return Keeper{name, uint64(name[0])} }

// waiting returns a process that runs shards, and needs a generation from some members.
func waiting(name string, has, needs uint64, from ...string) *State {
	s := &State{Self: keeper(name), Has: has, Needs: needs, Runs: true}
	for _, other := range from {
		s.From = append(s.From, keeper(other))
	}
	return s
}

func (s *State) report() Report { return Report{Standing: s.Standing, IsLive: s.IsLive} }

// consult lets s hear another process, and reports whether it then fetches from it.
func (s *State) consult(other *State) bool {
	r := other.report()
	s.Hear(other.Self, r)
	if !s.Wants(other.Self, r) {
		return false
	}
	s.Fetched(other.Self, r, s.Needs)
	return true
}

func wantMissing(t *testing.T, s *State, want ...string) {
	t.Helper()
	var names []string
	for _, k := range s.Missing() {
		names = append(names, k.Name)
	}
	if !slices.Equal(names, want) || s.Waits() != (len(want) > 0) {
		t.Errorf("%s waits for %q, want %q: %+v", s.Self.Name, names, want, s.Standing)
	}
}

func TestGenerationComesOnlyWithData(t *testing.T) {
	closer, stayer := waiting("a", 1, 1), waiting("b", 1, 1)
	closer.NoteStart()
	r := stayer.HearOfClose(closer.Self, closer.report(), closer.Next(100))
	wantMissing(t, stayer, "a")
	stayer.Fetched(closer.Self, r, stayer.Needs)
	if wantMissing(t, stayer); stayer.Has != 100 {
		t.Errorf("it has generation %d", stayer.Has)
	}
}

func TestEarlierFetchDoesNotCountForLaterNote(t *testing.T) {
	s, c := waiting("a", 1, 2, "c"), waiting("c", 2, 2)
	r, needed := c.report(), s.Needs
	c.NoteStart()
	s.HearOfClose(c.Self, c.report(), c.Next(100))
	s.Fetched(c.Self, r, needed)
	wantMissing(t, s, "c")
}

func TestMembersThatNameEachOtherGoOn(t *testing.T) {
	a, b := waiting("a", 1, 5, "b"), waiting("b", 1, 6, "a")
	a.consult(b)
	wantMissing(t, a)
}

// The member c has closed later than a, but has missed its number.
func TestNoteIncludesWhatItsMembersWaitFor(t *testing.T) {
	a, c := waiting("a", 1, 100, "c"), waiting("c", 1, 2, "d")
	c.consult(a)
	wantMissing(t, c, "d")
	a.consult(waiting("c", 1, 2, "d"))
	wantMissing(t, a, "d")
}

func TestRemovedMemberDoesNotEndLaterWait(t *testing.T) {
	a, c := waiting("a", 1, 10, "c"), waiting("c", 70, 70)
	if !a.Remove("c") || a.Remove("c") {
		t.Error("Remove does not say whether the member was awaited")
	}
	a.NoteStart()
	a.LeaveTo([]Keeper{keeper("b")}, a.Next(100))
	a.consult(c)
	wantMissing(t, a, "b")
}

func TestMemberWithoutShardsNeedsAllMaps(t *testing.T) {
	s, source := &State{Self: keeper("g")}, Report{Has: 5, Needs: 5, IsLive: true}
	if s.Hear(keeper("a"), source); s.Needs != 0 || s.Wants(keeper("a"), source) {
		t.Errorf("it takes part without the maps: %+v", s)
	}
	source.HasAllMaps = true
	if s.Fetched(keeper("a"), source, 0); s.Has != 5 || s.IsLive {
		t.Errorf("with all maps, it is %+v", s)
	}
	source.HasAllMaps = false
	if s.HearOfClose(keeper("a"), source, 9); s.Needs != 0 {
		t.Errorf("it keeps its generation although it lacks a map: %+v", s)
	}
}

// Members close one at a time and start in any order, and their clocks are random. A
// member that may start shards has the latest write, and all may when all are back.
func TestRandomOrders(t *testing.T) {
	longtest.ForEachSeed(t, longtest.Runs(20, 5000), func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		var all []*State
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			all = append(all, waiting(name, 0, 0))
		}
		up, latest, writes := slices.Clone(all), 0, make(map[*State]int)
		for step := range 200 {
			for range 3 { // news may take a detour
				for _, s := range up {
					for _, other := range up {
						if s != other && s.consult(other) {
							writes[s] = max(writes[s], writes[other])
						}
					}
				}
			}
			runs := len(up) > 0 && !slices.ContainsFunc(up, (*State).Waits)
			if len(up) == len(all) && !runs {
				t.Fatalf("step %d: all are back, but wait", step)
			}
			if runs && (step == 0 || random.IntN(2) == 0) {
				for _, s := range up {
					if writes[s] != latest {
						t.Fatalf("step %d: %s runs on write %d of %d", step, s.Self.Name, writes[s], latest)
					}
					s.NoteStart()
					writes[s]++
				}
				latest++
			}
			s := all[random.IntN(len(all))]
			if !slices.Contains(up, s) {
				s.IsLive, s.fetched, up = false, nil, append(up, s)
				continue
			}
			up = slices.DeleteFunc(up, func(other *State) bool { return other == s })
			closeBeside(s, up, random.Uint64N(1000))
		}
	})
}

// closeBeside closes a process while others stay.
func closeBeside(s *State, stayers []*State, wall uint64) {
	var keepers []Keeper
	next, generation := s.Next(wall), uint64(0)
	for _, other := range stayers {
		other.HearOfClose(s.Self, s.report(), next)
		keepers, generation = append(keepers, other.Self), max(generation, other.Has)
	}
	s.LeaveTo(keepers, generation)
}
