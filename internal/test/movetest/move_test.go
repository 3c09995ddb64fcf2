package movetest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// settleTime is enough for a move, a change of health, and two leases.
const settleTime = 20 * time.Second

func TestEachFeatureWorksAfterMove(t *testing.T) {
	names := []string{"a", "b", "c", "visitor"}
	for name, movers := range map[string]struct{ inStart, later []string }{
		"nobody":           {},
		"member in Start":  {inStart: []string{"c"}},
		"member later":     {later: []string{"c"}},
		"visitor in Start": {inStart: []string{"visitor"}},
		"visitor later":    {later: []string{"visitor"}},
		"all twice":        {inStart: names, later: names},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "all twice" { // which has the moves of all other cases
				longtest.Require(t)
			}
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				for _, name := range names {
					var inStart func(*process)
					if slices.Contains(movers.inStart, name) {
						inStart = s.move // as on a host whose address comes late
					}
					if p := s.start(name, inStart); name != "visitor" {
						s.runShards(p)
					}
				}
				time.Sleep(settleTime)
				for _, p := range s.all {
					if slices.Contains(movers.later, p.name) {
						s.move(p)
						time.Sleep(settleTime)
					}
				}
				s.wantSharing()
				s.wantShards()
				s.wantChecks()
				s.wantKeyRotation()
				s.wantGracefulShutdown()
			})
		})
	}
}

// After a move in Start, a node's announcements count as a namesake's until its start
// ends. A node that drains gets no result of its Check, so that end must not await one.
func TestMemberMovesAndDrainsInStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.start("a", nil)
		p := s.start("b", func(p *process) {
			s.move(p)
			time.Sleep(time.Second)
			if err := p.Drain(t.Context()); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(settleTime)
		s.wantStatus(p, cluster.Draining)
	})
}

// wantSharing lets each process send its name in each way, which all must get.
func (s *site) wantSharing() {
	for _, p := range s.all {
		s.must(errors.Join(p.SetTags(map[string]string{"name": p.name}), p.values.Put(p.name, p.name),
			p.topic.Publish(p.name), p.outbox.Put(p.name, []byte(p.name)), p.Sync(s.within(time.Second))))
	}
	time.Sleep(settleTime)
	for _, p := range s.all {
		for _, other := range s.all {
			s.wantView(p, other)
		}
	}
}

// wantView checks what a process knows about another one, or about itself.
func (s *site) wantView(p, other *process) {
	status := cluster.Visiting
	if slices.Contains(s.members, other) {
		status = cluster.Serving
	}
	member, _ := p.Member(other.name)
	value, _ := p.values.Get(other.name)
	own, _ := p.own.Get(other.name)
	answer, _ := askMember.Call(s.within(time.Second), p.Node, other.name, "")
	_, isHeard := p.heard.Load(other.name)
	_, isDelivered := p.delivered.Load(other.name)
	for feature, isRight := range map[string]bool{
		"status":     member.Status == status,
		"address":    member.Addr.String() == other.Memberlist().LocalNode().Address(),
		"tag":        member.Tags["name"] == other.name,
		"zone":       member.Zone == "zone of "+other.name,
		"map":        value == other.name,
		"member map": own == other.name,
		"query":      answer == other.name,
		"topic":      isHeard,
		"Outbox":     isDelivered || p == other,
		"ownership":  slices.Contains(p.Owners("key", len(s.all)), other.name) == (status == cluster.Serving),
		"vote":       slices.Contains(p.quorum.State().Present, other.name) == (status == cluster.Serving),
	} {
		if !isRight {
			s.Errorf("%s about %s: the %s is wrong", p.name, other.name, feature)
		}
	}
}

// wantShards checks that each shard runs once, and that each member handles some
// requests of each process. The visitor opens the shards only now.
func (s *site) wantShards() {
	for i := range shardCount {
		if plain, quorum := s.plainRuns[i].Load(), s.quorumRuns[i].Load(); plain != 1 || quorum != 1 {
			s.Errorf("shard %d runs %d times without a quorum, and %d times with one", i, plain, quorum)
		}
	}
	for _, p := range s.all {
		if p.shards == nil {
			p.openShards()
		}
		for _, shards := range p.shards {
			handlers := make(map[string]bool)
			for key := range 3 * shardCount {
				handler, err := askShard.Call(s.within(time.Second), shards, fmt.Sprint(key), "")
				s.must(err)
				handlers[handler] = true
			}
			if len(handlers) != len(s.members) {
				s.Errorf("the requests of %s reach only %v", p.name, handlers)
			}
		}
	}
}

// wantChecks lets the check of each member fail, and then pass again.
func (s *site) wantChecks() {
	for _, p := range s.members {
		for _, status := range []cluster.Status{cluster.Unhealthy, cluster.Serving} {
			p.isSick.Store(status == cluster.Unhealthy)
			time.Sleep(settleTime)
			s.wantStatus(p, status)
			if err := p.CheckReady(); (err == nil) != (status == cluster.Serving) {
				s.Errorf("%s is %v, and CheckReady returns %v", p.name, status, err)
			}
		}
	}
}

func (s *site) wantStatus(p *process, status cluster.Status) {
	for _, observer := range s.all {
		if member, _ := observer.Member(p.name); member.Status != status {
			s.Errorf("%s lists %s as %v, want %v", observer.name, p.name, member.Status, status)
		}
	}
}

func (s *site) wantKeyRotation() {
	_, err := s.members[0].RotateKey(s.within(time.Minute), bytes.Repeat([]byte{2}, 32))
	s.must(err)
	time.Sleep(settleTime)
	for _, p := range s.members {
		s.wantStatus(p, cluster.Serving)
		if problems := p.Memberlist().Problems(); len(problems) > 0 {
			s.Errorf("%s reports %v", p.name, problems)
		}
	}
}

// wantGracefulShutdown drains the last member, whose shards the others must take.
func (s *site) wantGracefulShutdown() {
	last := s.members[len(s.members)-1]
	s.members = s.members[:len(s.members)-1]
	s.must(last.Drain(s.within(time.Second)))
	time.Sleep(time.Second)
	s.wantStatus(last, cluster.Draining)
	s.wantShards()
	s.must(last.Close())
}
