package cluster

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// keyWatchers holds all subscriptions of a map, and is its only watcher. A change takes
// one lookup for each length of a prefix, so thousands of tenants can each have a watch
// without slowing the writes. Node.mu guards it.
type keyWatchers struct {
	byPrefix map[string][]*keyWatcher
	lengths  []int // of the prefixes since byPrefix was last empty
}

// keyWatchersOf returns the subscriptions of a map or member map. Node.mu is held.
func (n *Node) keyWatchersOf(space *replica.Space) *keyWatchers {
	if n.watchers[space] == nil {
		n.watchers[space] = []watcher{&keyWatchers{byPrefix: make(map[string][]*keyWatcher)}}
	}
	return n.watchers[space][0].(*keyWatchers)
}

func (all *keyWatchers) add(prefix string, w *keyWatcher) {
	all.byPrefix[prefix] = append(all.byPrefix[prefix], w)
	if !slices.Contains(all.lengths, len(prefix)) {
		all.lengths = append(all.lengths, len(prefix))
	}
}

func (all *keyWatchers) remove(prefix string, w *keyWatcher) {
	all.byPrefix[prefix] = slices.DeleteFunc(all.byPrefix[prefix], func(other *keyWatcher) bool { return other == w })
	if len(all.byPrefix[prefix]) == 0 {
		delete(all.byPrefix, prefix)
	}
	if len(all.byPrefix) == 0 {
		all.lengths = nil
	}
}

// changed implements watcher.
func (all *keyWatchers) changed(_ time.Duration, c replica.Change) {
	for _, length := range all.lengths {
		if length > len(c.Key) {
			continue
		}
		for _, w := range all.byPrefix[c.Key[:length]] {
			if w.keys.Add(c) {
				signal(w.ready)
			}
		}
	}
}

// end implements watcher.
func (all *keyWatchers) end() {
	for _, watchers := range all.byPrefix {
		for _, w := range watchers {
			w.end()
		}
	}
}
