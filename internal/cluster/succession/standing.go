package succession

import "slices"

// Identity identifies a member with a data directory.
type Identity struct {
	Name string `json:"name"`
	Dir  uint64 `json:"dir,omitempty"` // the directory's random ID; 0 if there is none, or it is unknown
}

// Matches reports whether two identities are the same member, which may have returned
// with another name or with another directory.
func (k Identity) Matches(other Identity) bool {
	return k.Name == other.Name || k.Dir != 0 && k.Dir == other.Dir
}

// Standing is what a member stores about a set of shards, and tells the others.
// Its slices are replaced, never modified.
type Standing struct {
	Has   uint64 `json:"has,omitempty"`   // the generation of its maps
	Needs uint64 `json:"needs,omitempty"` // the newest one that it has heard of; at least Has
	Runs  bool   `json:"runs,omitempty"`  // it has offered to run the shards, also in an earlier process

	// These are empty unless it waits.
	From    []Identity `json:"from,omitempty"`    // the members that may have generation Needs
	Removed []string   `json:"removed,omitempty"` // the names in From whose state is given up
}

// Waits reports whether the member lacks a generation.
func (s Standing) Waits() bool { return s.Has < s.Needs }

func (s Standing) equal(other Standing) bool {
	return s.Has == other.Has && s.Needs == other.Needs && s.Runs == other.Runs &&
		slices.Equal(s.From, other.From) && slices.Equal(s.Removed, other.Removed)
}

// Report is a member's standing as another member receives it.
type Report struct {
	Standing
	IsLive bool `json:"live,omitempty"`
	// HasAllMaps says that the sender has maps, and that the receiver lists them
	// all. A receiver that runs no shards takes a generation only then.
	HasAllMaps bool `json:"all,omitempty"`
}

// state is a standing, and what only the present process knows about it.
type state struct {
	Standing
	Self   Identity
	IsLive bool

	fetched []Identity // since Needs has last grown
}

// Missing returns the members of From that are neither fetched from nor removed.
func (s *state) Missing() []Identity {
	return slices.DeleteFunc(slices.Clone(s.From), func(k Identity) bool {
		return k.Matches(s.Self) || slices.ContainsFunc(s.fetched, k.Matches) || slices.Contains(s.Removed, k.Name)
	})
}

// Hear takes in what another member has and needs.
func (s *state) Hear(from Identity, r Report) {
	ids := r.From
	if from.Dir != 0 && r.Has > s.Has {
		ids = union(ids, []Identity{from})
	}
	// The newer note replaces the older one, unless it names that note's member. That
	// one may have closed later without having heard of the newer number.
	isNamed, namesThis := slices.ContainsFunc(s.From, from.Matches), slices.ContainsFunc(r.From, s.Self.Matches)
	switch {
	case s.IsLive:
		s.raise(r.Needs)
	case !s.mayTake(r) && s.Needs == 0: // it has no part in the state
	case r.Needs <= s.Has || r.Needs < s.Needs && !isNamed || len(ids) == 0:
	case r.Needs > s.Needs && !namesThis:
		s.Needs, s.From, s.Removed, s.fetched = r.Needs, ids, r.Removed, nil
	default:
		if r.Needs > s.Needs {
			s.Needs, s.Removed, s.fetched = r.Needs, nil, nil
		}
		s.From = union(s.From, ids)
		s.Removed = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.Removed, r.Removed))))
	}
	s.conclude()
}

// HearOfClose is Hear for a member that closes while this one stays. next is that
// member's result of Next. It returns the report that stands for the closing
// member's final state.
func (s *state) HearOfClose(from Identity, r Report, next uint64) Report {
	switch {
	case s.IsLive:
		s.raise(next)
	case r.IsLive && !s.mayTake(r):
		s.Standing = Standing{} // it does not have the whole state, if it ever had
	case r.IsLive:
		r.Has, r.Needs = next, next
	}
	s.Hear(from, r)
	return r
}

// Wants reports whether this member should fetch from one that it has heard.
func (s *state) Wants(from Identity, r Report) bool {
	isNamed := slices.ContainsFunc(s.Missing(), from.Matches)
	return !s.IsLive && s.mayTake(r) && (r.Has > s.Has || r.IsLive && s.Runs || isNamed)
}

// Fetched records that this member has all entries of another one. The fetch has
// begun after the report, when this member needed the given generation.
func (s *state) Fetched(from Identity, r Report, needed uint64) {
	if !s.mayTake(r) {
		return
	}
	if needed == s.Needs {
		s.fetched = union(s.fetched, []Identity{from})
	}
	s.raise(r.Has)
	if r.IsLive && s.Runs {
		s.IsLive = true
		s.raise(s.Needs)
	}
	s.conclude()
}

// Remove gives up a member's state. It reports whether this member has waited for it.
func (s *state) Remove(name string) bool {
	if !slices.ContainsFunc(s.Missing(), func(k Identity) bool { return k.Name == name }) {
		return false
	}
	s.Removed = append(slices.Clip(s.Removed), name)
	s.conclude()
	return true
}

// NoteStart records that a shard starts on this member.
func (s *state) NoteStart() {
	if !s.IsLive {
		s.IsLive = true
		s.raise(s.Needs + 1)
	}
}

// Next returns the generation that live members go on with when this one closes.
// It is above all that this member has heard of. wall, the clock in microseconds,
// only orders it after unrelated ones, such as that of a removed member.
func (s *state) Next(wall uint64) uint64 { return max(s.Needs+1, wall) }

// LeaveTo records that this member closes while the shards go on, and that some
// members keep their state. generation is the highest that these have.
func (s *state) LeaveTo(ids []Identity, generation uint64) {
	if len(ids) > 0 {
		s.Needs, s.From, s.IsLive = max(s.Needs, s.Has+1, generation), union(s.From, ids), false
		s.Removed = slices.DeleteFunc(slices.Clone(s.Removed), func(name string) bool {
			return slices.ContainsFunc(ids, Identity{Name: name}.Matches)
		})
	}
}

// mayTake reports whether the maps of a report's sender give this member its generation.
func (s *state) mayTake(r Report) bool { return s.Runs || r.HasAllMaps }

// raise records that this member has a generation.
func (s *state) raise(generation uint64) {
	s.Has = max(s.Has, generation)
	if !s.Waits() {
		s.Needs, s.From, s.Removed, s.fetched = s.Has, nil, nil, nil
	}
}

// conclude ends a wait for which no member is left.
func (s *state) conclude() {
	if s.Waits() && len(s.Missing()) == 0 {
		s.raise(s.Needs)
	}
}

// union returns the identities of a, followed by those that only b has.
func union(a, b []Identity) []Identity {
	all := slices.Clip(a)
	for _, k := range b {
		isSame := func(other Identity) bool { return k == other || k.Dir != 0 && k.Dir == other.Dir }
		if !slices.ContainsFunc(all, isSame) {
			all = append(all, k)
		}
	}
	return all
}

// namesOf returns the different names of some members, sorted.
func namesOf(ids []Identity) (names []string) {
	for _, k := range ids {
		names = append(names, k.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
