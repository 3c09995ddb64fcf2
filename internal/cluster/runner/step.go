package runner

import (
	"context"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/protocol"
	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// This file connects a shards.Machine to the members, the link and the clock.

// shardPacket is an encoded message and its receiver.
type shardPacket struct {
	to           string
	msg          []byte
	alsoByStream bool
}

// encodeShards returns a message about the shards with this name.
func encodeShards(name string, msg *shards.Message) []byte {
	b := make([]byte, 0, 128) // enough for most messages
	b = append(b, replica.Prefix...)
	b = append(b, protocol.KindShards, byte(len(name)))
	b = append(b, name...)
	return msg.Append(b)
}

// decodeShards decodes what follows protocol.KindShards.
func decodeShards(b []byte) (name string, msg shards.Message, err error) {
	if len(b) == 0 || int(b[0]) >= len(b) {
		return "", msg, shards.ErrInvalid
	}
	nameEnd := 1 + int(b[0])
	msg, err = shards.Decode(b[nameEnd:])
	return string(b[1:nameEnd]), msg, err
}

// Receive handles what follows protocol.KindShards in a message.
func (g *Group) Receive(b []byte) {
	name, msg, err := decodeShards(b)
	if err != nil {
		g.host.Dropped(err.Error())
	} else if s := g.find(name); s != nil { // otherwise it is for an earlier process
		s.step(func(m *shards.Machine, t shards.Time) *shards.Output {
			s.noteSighting(&msg)
			return m.Receive(t, &msg)
		})
	}
}

func newShards(h *Host, opts shards.Options, now func() shards.Time) *Shards {
	opts.MapsDigest = h.Maps.Digest
	s := &Shards{host: h, opts: opts, now: now, openedAt: time.Now(), cancelFetch: func() {}, sightings: make(sightings)}
	s.machine = shards.New(s.now(), opts)
	s.jobs.running = make(map[int]*job)
	s.timer = time.AfterFunc(time.Hour, s.Tick) // the time does not matter: it is stopped at once
	s.timer.Stop()
	return s
}

// Start is called once, when the node has joined the cluster.
func (s *Shards) Start() {
	s.step((*shards.Machine).Start)
	s.host.Tasks.Go(s.follow)
}

// follow passes changes of members to the machine and reports problems, until
// the node is closed.
func (s *Shards) follow() {
	ticker := time.NewTicker(s.opts.ProbeInterval)
	defer ticker.Stop()
	for ticks := 0; ; {
		v := s.host.Members.View()
		if ticks >= shards.SettleIntervals-1 && s.host.Link.GetsNoPackets() { // just before the machine would settle
			s.step(func(m *shards.Machine, t shards.Time) *shards.Output { return m.Postpone(t, timeToLearn) })
		}
		s.Tick()
		select {
		case <-v.Outdated:
		case <-ticker.C:
			ticks++
			s.reportProblems()
			s.updateReadiness()
		case <-s.host.Closing.Done():
			return
		}
	}
}

// timeToLearn is how long a node has to learn who runs shards, once packets
// arrive. A comparison of its data, which tells it, is due about every 10
// seconds.
const timeToLearn = 30 * time.Second

// Tick gives the machine the current members and time.
func (s *Shards) Tick() { s.step((*shards.Machine).Tick) }

// step passes an input to the machine, after the current members, and carries
// out its output.
func (s *Shards) step(input func(*shards.Machine, shards.Time) *shards.Output) {
	s.mu.Lock()
	t := s.now()
	s.updateView(t)
	wasInDoubt := s.machine.InDoubt()
	s.apply(input(s.machine, t))
	if wasInDoubt && !s.machine.InDoubt() {
		s.gateOpened.notify()
	}
	if at, ok := s.machine.Next(); ok && s.host.Closing.Err() == nil {
		s.timer.Reset(at - t.Now)
	} else {
		s.timer.Stop()
	}
	s.changed.notify()
	outbox := s.outbox
	s.outbox = nil
	s.mu.Unlock()
	for _, p := range outbox {
		if p.alsoByStream {
			s.host.Link.SendBothWays(p.to, p.msg)
		} else {
			s.host.Link.Send(p.to, p.msg)
		}
	}
}

// isWilling reports whether this member can start shards. That ends with the
// context of Run, before Run has announced it. s.mu is held.
func (s *Shards) isWilling() bool { return s.run != nil && s.run.ctx.Err() == nil }

// updateView tells the machine about changes of members. s.mu is held.
func (s *Shards) updateView(t shards.Time) {
	v, willing := s.host.Members.View(), s.isWilling()
	if v == s.view && willing == s.willing {
		return
	}
	if s.willing && !willing { // a call of Drain may follow
		s.noteLeaving()
	}
	s.view, s.willing = v, willing
	before := s.machine.Assignment()
	s.apply(s.machine.SetMembers(t, s.members()))
	s.table.Store(newOwnerTable(s.machine.Assignment(), v))
	s.record.addMoves(before, s.machine.Assignment())
}

// members returns the members of s.view that have opened the shards.
func (s *Shards) members() []shards.Member {
	list := make([]shards.Member, 0, len(s.view.Members))
	for i := range s.view.Members {
		m := &s.view.Members[i]
		o := m.Offers[s.opts.Name]
		if o.Count < 1 || o.Count > shards.MaxCount {
			continue
		}
		runs := o.Runs && (m.Name != s.opts.Self || s.willing)
		method := shards.Even
		if o.FewestMoves {
			method = shards.Rendezvous
		}
		list = append(list, shards.Member{
			Name: m.Name, Process: m.Process, Count: o.Count, Method: method,
			Observer: o.Observes, Willing: runs && m.TakesWork, Health: m.Health, Protocol: m.Protocol,
		})
	}
	return list
}

// apply carries out an output of the machine. s.mu is held.
func (s *Shards) apply(out *shards.Output) {
	for _, end := range out.Ends {
		s.noteLoss(end)
		s.endJobs(end)
	}
	s.noteLoss(out.Overdue)
	s.endJobs(out.Overdue)
	for _, start := range out.Starts {
		s.startJob(start)
	}
	for i := range out.Messages {
		e := &out.Messages[i]
		s.outbox = append(s.outbox, shardPacket{e.To, encodeShards(s.opts.Name, &e.Message), e.Message.AlsoByStream})
	}
	for _, tr := range out.Transfers {
		go s.transfer(tr)
	}
	for _, stall := range out.Stalls {
		s.reportStall(stall)
	}
	if out.Fetch != 0 {
		s.beginFetch(out.Fetch)
	}
}

// await waits until a condition holds, and returns false if ctx ends before.
// The condition is checked after each input, with s.mu held.
func (s *Shards) await(ctx context.Context, condition func() bool) bool {
	s.Tick() // the machine must know the current members
	for {
		s.mu.Lock()
		if condition() {
			s.mu.Unlock()
			return true
		}
		changed := s.changed.next()
		s.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}
