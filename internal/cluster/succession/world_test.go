package succession

import (
	"cmp"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const (
	interval     = time.Second
	leaveTimeout = 5 * time.Second
)

// world runs machines in virtual time, as package cluster does. Each message and
// announcement has a delay of its own, so they arrive in any order.
type world struct {
	rand  *rand.Rand
	delay func() time.Duration
	trace func(format string, args ...any)
	// exited is called when a process has closed or was killed.
	exited func(*process)

	now       time.Duration
	events    []event // sorted by time
	volumes   map[string]*volume
	up        []*process // sorted by name
	voters    []string
	seeds     []string
	processes uint64
	writes    int
}

type event struct {
	at time.Duration
	do func()
}

// volume is a data directory. Its member has the same name.
type volume struct {
	Identity
	standing Standing
	data     big.Int // a bit for each write
}

type process struct {
	*Machine
	*volume
	own     listing            // what it announces
	view    map[string]listing // what it has heard
	wallErr uint64
	timer   time.Duration
	hasEnd  bool // its shards have ended
	isUp    bool
}

// listing is an announcement. Its Process is 0 if the member has gone.
type listing struct {
	Member
	version uint64
}

// A volume implements Maps. All members have the same maps.
func (*volume) HasAllMaps(string) bool     { return true }
func (*volume) MayStore(string, bool) bool { return true }

func (v *volume) DigestOfMaps() (numWrites uint64) {
	for i := range v.data.BitLen() {
		numWrites += uint64(v.data.Bit(i))
	}
	return numWrites
}

func newWorld(seed uint64) *world {
	return &world{
		rand: rand.New(rand.NewPCG(seed, 0)), volumes: make(map[string]*volume),
		delay: func() time.Duration { return time.Millisecond }, trace: func(string, ...any) {}, exited: func(*process) {},
	}
}

func (w *world) after(d time.Duration, do func()) {
	i, _ := slices.BinarySearchFunc(w.events, w.now+d+1, func(e event, at time.Duration) int { return cmp.Compare(e.at, at) })
	w.events = slices.Insert(w.events, i, event{w.now + d, do})
}

func (w *world) sleep(d time.Duration) {
	end := w.now + d
	for len(w.events) > 0 && w.events[0].at <= end {
		e := w.events[0]
		w.now, w.events = e.at, w.events[1:]
		e.do()
	}
	w.now = end
}

// find returns the running process with a name, or nil.
func (w *world) find(name string) *process {
	if i := slices.IndexFunc(w.up, func(p *process) bool { return p.Name == name }); i >= 0 {
		return w.up[i]
	}
	return nil
}

// start starts a process that runs the shards.
func (w *world) start(name string) *process {
	w.processes++
	if w.volumes[name] == nil {
		w.volumes[name] = &volume{Name: name, Dir: w.processes}
	}
	p := &process{volume: w.volumes[name], view: make(map[string]listing), isUp: true}
	p.Machine = New(Options{Name: "s", Self: name, Process: w.processes, ProbeInterval: interval, LeaveTimeout: leaveTimeout, Maps: p.volume, Rand: w.rand})
	p.Restore(p.Dir, p.standing, true)
	p.Open(true)
	p.own.Member = Member{Identity: p.Identity, Process: w.processes, IsStarting: true, IsOpen: true, Runs: true, HasOffered: true}
	for _, other := range w.up {
		w.tell(p, other.own)
	}
	w.up = append(w.up, p)
	slices.SortFunc(w.up, func(a, b *process) int { return strings.Compare(a.Name, b.Name) })
	w.announce(p)
	w.after(2*w.delay(), func() {
		w.input(p, func() {
			p.own.IsStarting = false
			w.announce(p)
			p.Follow()
		})
	})
	return p
}

// announce sends the listing of a process to all.
func (w *world) announce(p *process) {
	w.processes++
	p.own.version, p.own.Generation = w.processes, p.Generation()
	p.hear(p.own)
	for _, other := range w.up {
		if other != p {
			w.tell(other, p.own)
		}
	}
}

func (w *world) tell(p *process, l listing) {
	w.after(w.delay(), func() { w.input(p, func() { p.hear(l) }) })
}

func (p *process) hear(l listing) {
	if l.version <= p.view[l.Name].version {
		return
	}
	p.view[l.Name] = l
	var members []Member
	for _, name := range slices.Sorted(maps.Keys(p.view)) {
		if m := p.view[name].Member; m.Process != 0 {
			members = append(members, m)
		}
	}
	p.SetMembers(members)
}

func (p *process) lists(other *process) bool { return p.view[other.Name].Process == other.own.Process }

// listsAll reports whether a process has started, and lists all that run.
func (w *world) listsAll(p *process) bool {
	return !p.own.IsStarting && !slices.ContainsFunc(w.up, func(other *process) bool { return !p.lists(other) })
}

// input calls f and makes a step, unless the process has exited.
func (w *world) input(p *process, f func()) {
	if !p.isUp {
		return
	}
	f()
	if p.AwaitsSeeds() && !p.own.IsStarting {
		p.SetSeeds(slices.DeleteFunc(slices.Clone(w.seeds), func(name string) bool { return p.view[name].Process != 0 }), len(w.seeds))
	}
	out := p.Step(Time{Now: w.now, Wall: uint64(w.now.Milliseconds()) + p.wallErr})
	if out.Publish {
		p.standing = p.Standing()
		w.trace("%s stores: %s", p.Name, formatStanding(p.standing))
		w.announce(p)
	}
	for _, ask := range out.Asks {
		w.ask(p, ask)
	}
	for _, f := range out.Fetches {
		w.fetch(p, f, min(f.Until-w.now, 10*interval), func(bool) {})
	}
	if out.IsClosed {
		w.trace("%s has closed", p.Name)
		w.exit(p)
	} else if out.Next != Never && out.Next != p.timer {
		p.timer = out.Next
		w.after(out.Next-w.now, func() { w.input(p, func() {}) })
	}
}

// ask gives a request a probe interval. It may still arrive after that.
func (w *world) ask(p *process, ask Ask) {
	isOver := false
	end := func(f func()) {
		if !isOver {
			isOver = true
			w.input(p, f)
		}
	}
	fail := func() {
		end(func() {
			w.trace("%s gets no answer from %s", p.Name, ask.To.Name)
			to := w.find(ask.To.Name)
			p.Unanswered(ask, to == nil || to.own.Process != ask.To.Process)
		})
	}
	w.after(interval, fail)
	w.after(w.delay(), func() {
		to := w.find(ask.To.Name)
		if to == nil || to.own.Process != ask.To.Process {
			w.after(w.delay(), fail)
			return
		}
		w.answer(to, p.Name, ask.Request, func(a Answer) {
			w.after(w.delay(), func() {
				end(func() {
					w.trace("%s %s %s: %s", p.Name, verbOf(ask.Request), to.Name, formatAnswer(a))
					p.Answered(ask, a)
				})
			})
		})
	})
}

func (w *world) answer(p *process, from string, r Request, send func(Answer)) {
	var a Answer
	var f *Fetch
	w.input(p, func() { a, f = p.Asked(from, r) })
	finish := func(hasFetched bool) {
		if p.isUp {
			a.Fetches, a.Writes, a.Report = !hasFetched, a.Drains && !p.hasEnd, p.Report(from)
			send(a)
		}
	}
	if f == nil {
		finish(true)
	} else {
		w.fetch(p, *f, interval/2, finish)
	}
}

// fetch copies the data of another process, if that takes no longer than limit.
func (w *world) fetch(p *process, f Fetch, limit time.Duration, then func(isComplete bool)) {
	d := w.delay() + w.delay()
	w.after(max(0, min(d, limit)), func() {
		from := w.find(f.From.Name)
		isComplete := d <= limit && from != nil && from.own.Process == f.From.Process
		w.input(p, func() {
			if isComplete {
				w.trace("%s fetches from %s", p.Name, from.Name)
				p.merge(from.volume)
			}
			p.Fetched(f, isComplete)
		})
		then(isComplete)
	})
}

func (v *volume) merge(other *volume) { v.data.Or(&v.data, &other.data) }

// run starts a vacant shard, which first gets the changes of all members. It returns
// false if the shard must wait.
func (w *world) run(p *process) bool {
	if p.Waits() {
		return false
	}
	for _, other := range w.up {
		p.merge(other.volume)
	}
	w.input(p, p.NoteStart)
	return true
}

func (w *world) write(p *process) {
	p.data.SetBit(&p.data, w.writes, 1)
	w.writes++
}

// lacks returns the writes that a volume does not have.
func (w *world) lacks(v *volume) (writes []int) {
	for i := range w.writes {
		if v.data.Bit(i) == 0 {
			writes = append(writes, i)
		}
	}
	return writes
}

func (w *world) drain(p *process) {
	w.input(p, func() {
		p.Drain()
		p.own.Drains = true
		w.announce(p)
	})
}

func (w *world) close(p *process) {
	p.hasEnd = true
	w.input(p, func() { p.Close(w.voters) })
}

// exit ends a process.
func (w *world) exit(p *process) {
	p.isUp, w.up = false, slices.DeleteFunc(w.up, func(other *process) bool { return other == p })
	w.processes++
	for _, other := range w.up {
		w.tell(other, listing{Member{Identity: p.Identity}, w.processes})
	}
	w.exited(p)
}

func verbOf(r Request) string {
	if r.IsOfClose() {
		return "surveys"
	}
	return "asks"
}

func formatStanding(s Standing) string {
	text := fmt.Sprint("has ", s.Has)
	if s.Waits() {
		text += fmt.Sprintf(", needs %d from %v", s.Needs, namesOf(s.From))
	}
	if len(s.Removed) > 0 {
		text += fmt.Sprintf(" without %v", s.Removed)
	}
	return text
}

func formatAnswer(a Answer) string {
	text := formatStanding(a.Report.Standing)
	for i, isSet := range []bool{a.Report.IsLive, a.Drains, a.Writes, a.Fetches} {
		if isSet {
			text += []string{", is live", ", drains", ", still writes", ", still fetches"}[i]
		}
	}
	return text
}
