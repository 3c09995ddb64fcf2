package replica

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestVoterHistories plays hours of a KV whose stores would fill up: absences, partitions,
// broken links, restarts, lost disks, rollbacks, message loss and clock skew. An owner
// must see no deleted value and miss no confirmed one, from the end of its fetch on.
func TestVoterHistories(t *testing.T) {
	for seed := range uint64(cmp.Or(*numHistories, longtest.Runs(2, 30))) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { newVoterHistory(t, seed).play() })
	}
}

// voterHistory is three or five voters and one further replica, with a model of the KV.
type voterHistory struct {
	*voting
	files    [][][]byte // by member: the records on its disk
	isMarked []bool     // by member: the latest Unsaved.NeedsFloors
	isBlank  []bool     // by member: it has lost its disk, and not caught up
	broken   [2]int     // the ends of a link that passes nothing, unless they are equal
	shards   [2]shard
	written  int // the number of values so far
}

// shard is a part of the keys, with one owner at a time.
type shard struct {
	owner int // -1 if there is none
	keys  map[string]*keyModel
}

// keyModel is what an owner may see of a key.
type keyModel struct {
	values  []string // the confirmed one, then the uncertain ones; "" is none
	version uint64   // of the confirmed one
}

func newVoterHistory(t *testing.T, seed uint64) *voterHistory {
	voters := []int{3, 3, 5}[seed%3]
	n := voters + 1
	h := &voterHistory{files: make([][][]byte, n), isMarked: make([]bool, n), isBlank: make([]bool, n)}
	h.voting = newVoting(t, voters, n, withSeed(seed), func(g *group) {
		for i := range g.skew {
			g.skew[i] = []time.Duration{0, 3 * time.Second, -5 * time.Hour}[g.rand.IntN(3)]
		}
	})
	for i := range h.shards {
		h.shards[i] = shard{owner: -1, keys: make(map[string]*keyModel)}
	}
	isLossy, hasRepairs := seed%4 == 1, seed%4 < 2
	h.lose = func(from, to int, msg []byte) bool {
		return h.isBroken(from, to) || isLossy && h.rand.IntN(30) == 0 || !hasRepairs && h.isRepair(to, msg)
	}
	return h
}

func (h *voterHistory) isBroken(i, j int) bool {
	return h.broken == [2]int{i, j} || h.broken == [2]int{j, i}
}

// isRepair reports whether a message brings entries that no handover needs. These soon
// hide most faults, but nothing may rely on them. The first voter also misses most pushes.
func (h *voterHistory) isRepair(to int, msg []byte) (isRepair bool) {
	decoded, _ := format.Decode(msg[len(Prefix):])
	switch decoded.Kind {
	case format.Broadcast, format.Burst:
		h.must(decoded.Entries.Each(0, func(space entries.Ref, _ *entries.Entry) { isRepair = isRepair || space.Kind == Map }))
	case format.Requested:
		return decoded.Push && to == 0 && h.members[len(h.voters)-1] != nil
	case format.Buckets:
		return onlyAttempts(0, to, msg)
	}
	return isRepair
}

func (h *voterHistory) play() {
	for range 16 {
		h.fault()
		h.work([]time.Duration{churnPause, churnPause, time.Minute, 4 * time.Minute, fillTime / 2}[h.rand.IntN(5)])
	}
	h.lose = nil
	h.repair()
	h.work(5 * time.Minute)
	h.run(3 * time.Minute)
	h.wantEqual()
	for i := range h.members {
		for k := range h.shards {
			h.check(i, &h.shards[k])
		}
		if h.save(i); h.isMarked[i] {
			h.t.Errorf("m%d still cannot be rolled back", i)
		}
	}
	h.must(h.members[0].Put(h.time(0), h.spaces[0], "last", "v", 0))
}

func (h *voterHistory) fault() {
	i, kind := h.rand.IntN(len(h.members)), h.rand.IntN(13)
	h.t.Logf("%v: fault %d of m%d; sides %v, floor %v", h.now, kind, i, h.side, h.spaces[0].Floor())
	switch {
	case h.members[i] == nil:
		h.boot(i)
	case kind <= 2:
		h.interrupt(i)
		h.halt(i)
	case kind == 3:
		h.halt(i)
		h.boot(i)
	case kind <= 5:
		h.interrupt(i)
		sides := make([]int, len(h.members))
		sides[i], sides[h.rand.IntN(len(sides))] = 1, 1
		h.partition(sides...)
	case kind == 6:
		h.broken = [2]int{i, h.rand.IntN(len(h.members))}
	case kind == 7 && !slices.Contains(h.isBlank, true):
		h.halt(i)
		h.files[i], h.isBlank[i], h.isMarked[i] = nil, true, false
		h.boot(i)
	case kind == 8: // an upgrade, or the rollback of one member
		h.halt(i)
		h.isOld[i] = !h.isMarked[i] && !slices.Contains(h.isOld, true) && h.mayRollBack(i)
	case kind == 9: // the others return to a power failure
		for j := range h.members {
			h.halt(j)
		}
		for j := range h.members {
			if j != i {
				h.boot(j)
			}
		}
	case kind <= 11:
		h.shards[kind%2].owner = -1
	default:
		h.repair()
	}
}

// mayRollBack leaves out the documented exception: a member that knows no floors has no
// protection against a second stale replica.
func (h *voterHistory) mayRollBack(i int) bool {
	for j, sp := range h.spaces {
		if j != i && (h.members[j] == nil || h.side[j] != h.side[i] || sp.Floor() != h.spaces[0].Floor()) {
			return false
		}
	}
	return true
}

// interrupt lets an owner write a value that reaches nobody. The next owner writes the
// same key.
func (h *voterHistory) interrupt(i int) {
	for k := range h.shards {
		if s := &h.shards[k]; s.owner == i {
			h.write(s, fmt.Sprint(k, "/retried"), h.newValue())
			h.members[i].burst.Take(never, 0)
			s.owner = -1
		}
	}
}

func (h *voterHistory) save(i int) {
	u := h.members[i].Unsaved(h.time(i))
	h.files[i], h.isMarked[i] = append(h.files[i], u.Records...), u.NeedsFloors
}

func (h *voterHistory) halt(i int) {
	if h.members[i] == nil {
		return
	}
	if h.save(i); h.rand.IntN(2) == 0 {
		h.files[i] = slices.Collect(h.members[i].All(h.time(i)))
	}
	h.stop(i)
	for k := range h.shards {
		if h.shards[k].owner == i {
			h.shards[k].owner = -1
		}
	}
}

// boot starts a process. It does not wait for the data, so a fetch gets no help.
func (h *voterHistory) boot(i int) {
	stored := h.read(h.files[i])
	stored.NeedsFloors = h.isMarked[i]
	h.begin(i, stored, map[bool]string{false: intact}[h.isBlank[i]])
	h.members[i].Running(h.time(i))
}

func (h *voterHistory) repair() {
	h.partition()
	h.broken = [2]int{}
	for i := range h.members {
		if h.isOld[i] {
			h.halt(i)
			h.isOld[i] = false
		}
		if h.members[i] == nil {
			h.boot(i)
		}
	}
}

// reached returns the other voters that a member can talk to.
func (h *voterHistory) reached(i int) (voters []int) {
	for j := range h.voters {
		if h.members[i] != nil && h.reaches(i, j) && !h.isBroken(i, j) && h.members[i].roster.Alive[name(j)].Shares() && h.members[j].roster.Alive[name(i)].Shares() {
			voters = append(voters, j)
		}
	}
	return voters
}

// fetchMajority fetches from as few intact voters as a majority needs.
func (h *voterHistory) fetchMajority(i int) bool {
	missing := len(h.voters) / 2
	if h.isBlank[i] {
		missing++
	}
	sources := h.reached(i)
	h.rand.Shuffle(len(sources), func(a, b int) { sources[a], sources[b] = sources[b], sources[a] })
	for _, j := range sources {
		if missing > 0 && !h.isBlank[j] && h.fetch(i, j) {
			missing--
		}
	}
	return missing == 0
}

func (h *voterHistory) work(d time.Duration) {
	for end := h.now + d; h.now < end; h.run(churnPause) {
		h.run(0)
		for i, isBlank := range h.isBlank {
			if isBlank && h.members[i] != nil && h.fetchMajority(i) {
				h.isBlank[i] = false
				h.members[i].SetProfile(h.time(i), intact)
			}
		}
		for k := range h.shards {
			if s := &h.shards[k]; h.hasOwner(s) {
				h.check(s.owner, s)
				h.change(k)
			}
		}
		h.checkFloors()
	}
}

// hasOwner starts a shard if it does not run, preferably on the youngest process.
func (h *voterHistory) hasOwner(s *shard) bool {
	if s.owner >= 0 && len(h.reached(s.owner)) >= len(h.voters)/2 {
		return true
	}
	s.owner = -1
	i := h.rand.IntN(len(h.voters))
	if youngest := slices.Index(h.born, slices.Max(h.born)); youngest < len(h.voters) && h.rand.IntN(2) == 0 {
		i = youngest
	}
	if h.members[i] != nil && !h.isBlank[i] && h.fetchMajority(i) && h.spaces[i].Writes != entries.WriteDrafts {
		s.owner = i
		h.members[i].AdoptMaps()
	}
	return s.owner >= 0
}

func (h *voterHistory) newValue() string {
	h.written++
	return fmt.Sprint(h.written)
}

// change deletes a key of a shard if it has enough, and writes a new or an old one.
func (h *voterHistory) change(k int) {
	const liveKeys = 8
	s := &h.shards[k]
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(s.keys)), func(key string) bool { return h.get(s.owner, key) == "" })
	changes := map[string]string{}
	if len(keys) > liveKeys {
		changes[keys[h.rand.IntN(len(keys))]] = ""
	}
	switch h.rand.IntN(8) {
	case 0:
		changes[fmt.Sprint(k, "/retried")] = h.newValue()
	case 1:
		changes[fmt.Sprint(k, "/", h.rand.IntN(h.written+1))] = h.newValue()
	default:
		changes[fmt.Sprint(k, "/", h.written)] = h.newValue()
	}
	written := slices.DeleteFunc(slices.Sorted(maps.Keys(changes)), func(key string) bool { return !h.write(s, key, changes[key]) })
	versions := make(map[string]uint64)
	for _, key := range written {
		versions[key] = h.spaces[s.owner].Find(key).Version
	}
	if !h.await(s.owner, h.members[s.owner].ConfirmMapBy(h.time(s.owner), h.spaces[s.owner], h.voters)) {
		s.owner = -1
		return
	}
	for _, key := range written {
		s.keys[key] = &keyModel{values: []string{changes[key]}, version: versions[key]}
	}
}

// write changes a key with the clock on which the owners agree. It returns false if the
// store is full.
func (h *voterHistory) write(s *shard, key, value string) bool {
	m, sp, t := h.members[s.owner], h.spaces[s.owner], h.time(s.owner)
	t.Fenced = t.Wall + uint64((time.Minute - h.skew[s.owner]).Microseconds())
	var err error
	if value == "" {
		err = m.Delete(t, sp, key)
	} else {
		err = m.Put(t, sp, key, value, time.Duration(h.rand.IntN(2))*20*time.Hour)
	}
	if errors.Is(err, ErrFull) {
		return false
	}
	h.must(err)
	if s.keys[key] == nil {
		s.keys[key] = &keyModel{values: []string{""}}
	}
	s.keys[key].values = append(s.keys[key].values, value)
	h.now += time.Millisecond // so that the next owner's versions are higher
	return true
}

func (h *voterHistory) check(i int, s *shard) {
	for key, model := range s.keys {
		if got := h.get(i, key); !slices.Contains(model.values, got) {
			h.t.Fatalf("after %v, m%d has %s = %q, want one of %q; floor %v, entry %+v", h.now, i, key, got, model.values, h.spaces[i].Floor(), h.spaces[i].Find(key))
		}
	}
}

// checkFloors checks that each copy has the confirmed values in the range of its floor.
func (h *voterHistory) checkFloors() {
	for _, s := range h.shards {
		for key, model := range s.keys {
			if slices.Contains(model.values, "") {
				continue
			}
			for i, sp := range h.spaces {
				if sp.Floor().Has(&entries.Entry{Version: model.version}) && h.get(i, key) == "" {
					h.t.Fatalf("after %v, m%d has the floor %v, but lacks %s of %d", h.now, i, sp.Floor(), key, model.version)
				}
			}
		}
	}
}
