package replica

import (
	"testing"
	"time"
)

// startWithDefault starts new members together, which have put the key "k".
func (g *group) startWithDefault(value string, members ...int) {
	for _, i := range members {
		g.create(i)
		g.put(i, "k", value)
		g.join(i, nil)
	}
	for _, i := range members {
		g.settle(i)
	}
	g.run(5 * time.Second)
}

// newStoppedGroup returns a group in which no member runs.
func newStoppedGroup(t *testing.T, n int) *group {
	g := newGroup(t, n, Map)
	for i := range n {
		g.stop(i)
	}
	return g
}

func TestDefaultsOfNewcomersYield(t *testing.T) {
	for name, arrive := range map[string]func(*group){
		"two together": func(g *group) { g.startWithDefault("default", 2, 3) },
		"a third one": func(g *group) {
			g.start(2, nil)
			g.start(3, nil)
			g.startWithDefault("default", 4)
		},
		"the quicker ones write": func(g *group) {
			g.create(4)
			g.put(4, "k", "default")
			g.start(2, nil)
			g.start(3, nil)
			g.put(3, "other", "v")
			g.join(4, nil)
			g.settle(4)
		},
		"the first has written alone": func(g *group) {
			g.start(2, nil)
			g.put(2, "other", "v")
			g.delete(2, "obsolete")
			g.run(time.Second)
			g.startWithDefault("default", 3)
		},
		"a draft deletes": func(g *group) {
			g.start(2, nil)
			g.create(3)
			g.delete(3, "k")
			g.join(3, nil)
			g.settle(3)
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newStoppedGroup(t, 5)
			g.startWithDefault("default", 0, 1)
			g.put(0, "k", "chosen")
			g.run(time.Minute)
			g.partition(1, 1)
			arrive(g)
			g.partition()
			g.run(time.Minute)
			g.want("k", "chosen")
		})
	}
}

// A member has run alone, before two others start the cluster with imported values.
func TestDefaultsSurviveEarlierLoneMember(t *testing.T) {
	for name, change := range map[string]func(*group){
		"value":    func(g *group) { g.put(2, "k", "trial") },
		"expiry":   func(g *group) { g.putTTL(2, "k", "trial", time.Second) },
		"deletion": func(g *group) { g.delete(2, "k") },
	} {
		t.Run(name, func(t *testing.T) {
			g := newStoppedGroup(t, 3)
			g.startWithDefault("trial", 2)
			change(g)
			stored := g.stop(2)
			g.run(time.Hour)
			g.startWithDefault("imported", 0, 1)
			g.start(2, stored)
			g.run(time.Minute)
			g.want("k", "imported")
		})
	}
}

// The new member does not receive the expired entry, which is higher than a default.
func TestDefaultFillsExpiredKey(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.putTTL(0, "k", "old", time.Second)
	g.run(5 * time.Second)
	g.startWithDefault("default", 2)
	g.want("k", "default")
}

// A default has a lower version than any ordinary deletion, but an earlier one
// cannot have removed it.
func TestOutdatedMemberKeepsDefaultAfterForgottenDeletion(t *testing.T) {
	g := newGroup(t, 3, Map, withTombstoneTTL(10*time.Minute))
	g.put(0, "other", "v")
	g.delete(0, "other")
	g.run(time.Minute)
	g.stop(1)
	g.partition(0, 1, 1)
	g.startWithDefault("imported", 1)
	stored := g.stop(2)
	g.stop(1)
	g.partition()
	g.start(1, nil)
	g.run(30 * time.Minute)
	g.start(2, stored)
	g.run(time.Minute)
	g.want("k", "imported")
}

// Member 1 has started alone, and deletes a key while it fetches the cluster's data.
func TestDeleteDuringFirstFetchCounts(t *testing.T) {
	for name, test := range map[string]struct {
		before, after func(*group)
		want          string
	}{
		"plain":        {},
		"after a Put":  {before: func(g *group) { g.put(1, "k", "own") }},
		"before a Put": {after: func(g *group) { g.put(1, "k", "own") }, want: "own"},
		"the fetch fails": {after: func(g *group) {
			g.partition(0, 1)
			g.run(20 * time.Second)
			g.partition()
		}},
		"the process restarts": {after: func(g *group) { g.restart(1) }},
	} {
		t.Run(name, func(t *testing.T) {
			g := newStoppedGroup(t, 2)
			g.start(0, nil)
			g.start(1, nil)
			g.put(0, "k", "chosen")
			g.put(0, "other", "chosen")
			g.partition(0, 1)
			g.start(1, nil)
			g.run(time.Second)
			g.partition()
			g.put(1, "other", "own")
			if test.before != nil {
				test.before(g)
			}
			g.delete(1, "k")
			if test.after != nil {
				test.after(g)
			}
			g.run(5 * time.Minute)
			g.want("k", test.want)
			g.want("other", "chosen")
		})
	}
}
