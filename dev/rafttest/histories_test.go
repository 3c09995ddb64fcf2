package rafttest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/raftcluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestHistories plays random rounds. In each, one server is replaced or moves,
// while others restart and the network splits. After the round, all running
// servers must become the voters.
func TestHistories(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			t.Parallel()
			longtest.ForEachSeed(t, longtest.Runs(2, 200), func(t *testing.T, seed uint64) {
				play(t, seed, size, func(c cluster) {
					h := &history{cluster: c, rand: rand.New(rand.NewPCG(seed, 0)), hosts: map[string]string{}}
					for round := range 4 {
						h.playRound(fmt.Sprint("n", round))
					}
				})
			})
		})
	}
}

type history struct {
	cluster
	rand  *rand.Rand
	hosts map[string]string // of the servers whose host has another name
	steps []step            // of the current round
}

type step struct {
	at   time.Duration // since the round's start
	text string
	do   func()
}

// playRound may use fresh as the name of a new server or host.
func (h *history) playRound(fresh string) {
	servers := h.Running()
	h.rand.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	h.steps = nil
	h.planChange(servers[0], fresh)
	for _, name := range servers[1:][:h.rand.IntN(len(servers))] {
		h.planStart(h.planStop(name)+h.delay(), name, h.hostOf(name))
	}
	if h.rand.IntN(2) == 0 {
		h.planPartition(append(servers, fresh))
	}

	slices.SortStableFunc(h.steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	start := time.Now()
	for _, s := range h.steps {
		time.Sleep(time.Until(start.Add(s.at)))
		h.T.Logf("%v: %s", s.at, s.text)
		s.do()
	}
	h.Join(h.Running()[0]) // a newcomer may have found nobody
	h.awaitAllVoters()
}

// planChange replaces a server or moves it to another host.
func (h *history) planChange(name, fresh string) {
	stopped := h.planStop(name)
	switch h.rand.IntN(3) {
	case 0:
		h.planStart(h.delay(), fresh, fresh) // before or after the stop
	case 1:
		h.planStart(stopped+h.delay(), fresh, h.hostOf(name))
	case 2:
		h.planStart(stopped+h.delay(), name, fresh)
	}
}

func (h *history) planStop(name string) (at time.Duration) {
	at = h.delay()
	choices := []step{
		{at, name + " crashes", func() { h.Crash(name) }},
		{at, name + " leaves", func() { h.Leave(name) }},
		{at, name + " loses its host", func() { h.LoseHost(name) }},
	}
	h.steps = append(h.steps, choices[h.rand.IntN(len(choices))])
	return at
}

func (h *history) planStart(at time.Duration, name, host string) {
	h.hosts[name] = host
	h.steps = append(h.steps, step{at, name + " starts on " + host, func() { h.Start(name, raftcluster.OnHost(host)) }})
}

func (h *history) planPartition(servers []string) {
	var side []string
	for _, name := range servers {
		if h.rand.IntN(2) == 0 {
			side = append(side, h.hostOf(name))
		}
	}
	at := h.delay()
	choices := []step{
		{at, fmt.Sprint(side, " are cut off"), func() { h.Partition(side...) }},
		{at, fmt.Sprint(side, " get no gossip"), func() { h.PartitionGossip(side...) }},
	}
	h.steps = append(h.steps, choices[h.rand.IntN(len(choices))], step{at + 5*h.delay(), "the network heals", h.Heal})
}

func (h *history) hostOf(name string) string { return cmp.Or(h.hosts[name], name) }

// delay is about as long as an election or a suspicion, so that they overlap.
func (h *history) delay() time.Duration { return time.Duration(h.rand.IntN(6000)) * time.Millisecond }
