package succession

import (
	"slices"
	"testing"
)

func id(name string) Identity { return Identity{name, uint64(name[0])} }

// waiting returns a process that runs shards, and needs a generation from some members.
func waiting(name string, has, needs uint64, from ...string) *state {
	s := &state{Self: id(name), Has: has, Needs: needs, Runs: true}
	for _, other := range from {
		s.From = append(s.From, id(other))
	}
	return s
}

func (s *state) report() Report { return Report{Standing: s.Standing, IsLive: s.IsLive} }

// consult lets s hear another process, and reports whether it then fetches from it.
func (s *state) consult(other *state) bool {
	r := other.report()
	s.Hear(other.Self, r)
	if !s.Wants(other.Self, r) {
		return false
	}
	s.Fetched(other.Self, r, s.Needs)
	return true
}

func wantMissing(t *testing.T, s *state, want ...string) {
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
	a.LeaveTo([]Identity{id("b")}, a.Next(100))
	a.consult(c)
	wantMissing(t, a, "b")
}

func TestMemberWithoutShardsNeedsAllMaps(t *testing.T) {
	s, source := &state{Self: id("g")}, Report{Has: 5, Needs: 5, IsLive: true}
	if s.Hear(id("a"), source); s.Needs != 0 || s.Wants(id("a"), source) {
		t.Errorf("it takes part without the maps: %+v", s)
	}
	source.HasAllMaps = true
	if s.Fetched(id("a"), source, 0); s.Has != 5 || s.IsLive {
		t.Errorf("with all maps, it is %+v", s)
	}
	source.HasAllMaps = false
	if s.HearOfClose(id("a"), source, 9); s.Needs != 0 {
		t.Errorf("it keeps its generation although it lacks a map: %+v", s)
	}
}
