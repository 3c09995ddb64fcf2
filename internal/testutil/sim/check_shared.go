package sim

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// The invariants of shared data. All except the last one require that no limit
// of the store is exceeded. In a comparison a member compares its data with
// that of another member. It does so every replica.SyncInterval.
var (
	invSharedAgree    = &Invariant{"shared data converges", "six comparisons after the last change and the last fault, all members have the same entries"}
	invSharedDeleted  = &Invariant{"deleted values stay deleted", "no value reappears after a member has stored its deletion, unless it is written again"}
	invSharedOverride = &Invariant{"writers override what they know", "a write by a member that has a version of the key replaces that version on all members"}
	invSharedLifetime = &Invariant{"lifetimes end", "when all lifetimes have ended, nothing is stored"}
	invSharedQuiet    = &Invariant{"unchanged data costs only digests", "without changes members send each other only digests"}
	invSharedWatch    = &Invariant{"watchers see the latest value", "the last change that a watcher has seen is the stored value, and no watcher sees an older value after a newer one"}
	invSharedOnce     = &Invariant{"topic messages arrive once", "no subscriber receives a message twice, and each that was present throughout receives it"}
	invSharedOwn      = &Invariant{"members own their values", "a member map has the last value that a member has set since it started, and none if it has set none"}
	invSharedStored   = &Invariant{"stored data survives", "a member that is restarted has the entries that it had stored, and at the end all members have them or newer ones"}
	invSharedBounds   = &Invariant{"shared data is bounded", "no store exceeds twice its limit, and traffic without changes is small"}
)

// sharedInvariants returns all invariants of shared data.
func sharedInvariants() []*Invariant {
	return []*Invariant{invSharedAgree, invSharedDeleted, invSharedOverride, invSharedLifetime, invSharedQuiet, invSharedWatch,
		invSharedOnce, invSharedOwn, invSharedStored, invSharedBounds}
}

// reader is a simulated application on a node. It watches the two maps,
// subscribes to the topic, and records what it has read.
type reader struct {
	seen     [2]map[string]keyVersion // latest versions by key, for the map and the member map
	received map[receivedMessage]struct{}
	own      string // the last value that the node has set; "" for none
}

// keyVersion is one version of a key: a value or its deletion.
type keyVersion struct {
	replica.Value
	deleted bool
}

// receivedMessage identifies a message of the topic by its publisher and
// number.
type receivedMessage struct {
	from string
	seq  uint64
}

// read makes the application read all waiting changes and messages.
func (d *shared) read() {
	for kind := range d.watchers {
		for {
			next, ok := d.watchers[kind].Next(d.spaces[kind])
			if !ok {
				break
			}
			d.readChange(kind, next.Key, keyVersion{next.Value, next.Deleted})
		}
	}
	now := d.time().Now
	for m, ok := d.messages.Next(now); ok; m, ok = d.messages.Next(now) {
		d.readMessage(receivedMessage{m.From, m.Seq})
	}
}

// readChange checks that a watcher sees no older value after a newer one.
func (d *shared) readChange(kind int, key string, v keyVersion) {
	r := &d.reader
	if r.seen[kind] == nil {
		r.seen[kind] = make(map[string]keyVersion)
	}
	if was := r.seen[kind][key]; v.Version > 0 && was.isLost(v) { // version 0: the store has no entry any more
		d.node.sim.violate(d.node, "", invSharedWatch, "sees version %d of %s after version %d", v.Version, key, was.Version)
	}
	r.seen[kind][key] = v
}

// newerThan reports whether v replaces o.
func (v keyVersion) newerThan(o keyVersion) bool {
	if v.Version != o.Version || v.Writer != o.Writer {
		return v.Version > o.Version || v.Version == o.Version && v.Writer > o.Writer
	}
	return v.deleted && !o.deleted
}

// isLost reports whether a member that had v and now has o has lost v. If two changes
// have the same version, either may remain: when the one that replaced the other has
// expired, the other one may return.
func (v keyVersion) isLost(o keyVersion) bool {
	return v.Version > o.Version || v.Version == o.Version && v.Writer == o.Writer && v.deleted && !o.deleted
}

// readMessage checks that a subscriber receives no message of the topic twice.
func (d *shared) readMessage(m receivedMessage) {
	if d.reader.received == nil {
		d.reader.received = make(map[receivedMessage]struct{})
	}
	if _, twice := d.reader.received[m]; twice {
		d.node.sim.violate(d.node, m.from, invSharedOnce, "receives message %d twice", m.seq)
	}
	d.reader.received[m] = struct{}{}
}

// checkSize checks that the application's data is not larger than twice the
// store's limit. The directory has its own bound: an announcement and a hold for
// each node, and the horizon of eviction.
func (d *shared) checkSize() {
	const entrySize = 200 // of the directory or the member map, at most
	s := d.node.sim
	dataLimit := 2*s.opt.Shared.MaxBytes + entrySize // a member always keeps its own value
	directoryLimit := (2*len(s.nodes) + 1) * entrySize
	if d.member.Size() <= dataLimit {
		return
	}
	data := d.dataSize()
	if data > dataLimit {
		s.violate(d.node, "", invSharedBounds, "stores %d bytes of data, more than %d", data, dataLimit)
	}
	if directory := d.member.Size() - data; directory > directoryLimit {
		s.violate(d.node, "", invSharedBounds, "has a directory of %d bytes, more than %d", directory, directoryLimit)
	}
}

// dataSize returns the memory of the application's entries, drafts included.
func (d *shared) dataSize() (size int) {
	for _, sp := range d.spaces {
		if sp == nil {
			break
		}
		for _, e := range sp.AllToSave() {
			size += e.Size()
		}
	}
	return size
}

// sharedHistory is what the members have written.
type sharedHistory struct {
	keys     map[string]struct{}
	ends     map[string]time.Duration // when each value with a lifetime expires
	messages []receivedMessage        // the messages that all members must receive
	latest   map[string]keyVersion    // the latest version of each key when the faults ended
}

// keys returns all keys that were ever written, sorted.
func (w *sharedRunner) keys() (keys []string) {
	for key := range w.history.keys {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

// noteLatest records the latest version of each key on the running members.
func (w *sharedRunner) noteLatest() {
	w.history.latest = make(map[string]keyVersion)
	for _, n := range w.Running() {
		for _, key := range w.keys() {
			if v := n.shared.lookup(replica.Map, key); v.newerThan(w.history.latest[key]) {
				w.history.latest[key] = v
			}
		}
		for key, v := range n.shared.restored {
			end, expires := w.history.ends[v.Data]
			isForgotten := expires && w.now >= end && w.history.latest[key].Version == 0
			shown := n.shared.lookup(replica.Map, key)
			isHidden := shown.Version == 0 && shown.Writer != "" // by a draft
			if v.isLost(w.history.latest[key]) && !isForgotten && !isHidden {
				w.violate(n, v.Writer, invSharedStored, "no member has version %d of %s, which was restored", v.Version, key)
			}
		}
	}
}

// lookup returns the value of a key in the node's store, or its deletion.
func (d *shared) lookup(kind replica.Kind, key string) keyVersion {
	v, deleted := d.spaces[kind].Lookup(key)
	return keyVersion{v, deleted}
}

// haveSameMap reports whether all members have the same entries in the map.
func (w *sharedRunner) haveSameMap() bool {
	running := w.Running()
	digest := func(n *Node) uint64 { return n.shared.spaces[replica.Map].Digest() }
	return !slices.ContainsFunc(running, func(n *Node) bool { return digest(n) != digest(running[0]) })
}

// checkMap checks that all members have the latest entries of the map.
func (w *sharedRunner) checkMap() {
	running := w.Running()
	for _, n := range running {
		for _, key := range w.keys() {
			want, got := w.history.latest[key], n.shared.lookup(replica.Map, key)
			inv := invSharedOverride
			if want.deleted {
				inv = invSharedDeleted
			}
			// The deletion of an absent key is remembered only briefly, and a value
			// may expire before it has spread.
			end, expires := w.history.ends[want.Data]
			isForgotten := (want.deleted || expires && w.now >= end) && got.Version == 0
			if want.isLost(got) && !isForgotten {
				w.violate(n, want.Writer, inv, "has version %d of %s (deleted: %v), not %d (deleted: %v)",
					got.Version, key, got.deleted, want.Version, want.deleted)
			}
		}
		w.compare(replica.Map, n, running[0])
	}
}

// compare checks that two members have the same entries.
func (w *sharedRunner) compare(kind replica.Kind, n, with *Node) {
	own, other := n.shared.spaces[kind], with.shared.spaces[kind]
	if own.Digest() != other.Digest() {
		w.violate(n, with.Name, invSharedAgree, "has %d entries of kind %d, not %d, or different ones", own.Len(), kind, other.Len())
	}
}

// checkMemberMap checks that in the member map, which has one value per member,
// each member has the latest values of all others.
func (w *sharedRunner) checkMemberMap() {
	running := w.Running()
	for _, n := range running {
		w.compare(replica.MemberMap, n, running[0])
		for _, owner := range running {
			if v, _ := n.shared.spaces[replica.MemberMap].Get(owner.Name); v.Data != owner.shared.reader.own {
				w.violate(n, owner.Name, invSharedOwn, "has the value %.20q, not %.20q", v.Data, owner.shared.reader.own)
			}
		}
	}
}

// checkWatchers checks that all watchers have seen the current values.
func (w *sharedRunner) checkWatchers() {
	for _, n := range w.Running() {
		n.shared.read()
		keys := w.keys()
		for _, other := range w.Sim.nodes {
			keys = append(keys, other.Name) // of the member map
		}
		for kind, sp := range n.shared.spaces[:2] { // the map and the member map
			for _, key := range keys {
				stored, exists := sp.Get(key)
				seen, known := n.shared.reader.seen[kind][key]
				if exists != (known && !seen.deleted) || exists && seen.Data != stored.Data {
					w.violate(n, "", invSharedWatch, "has last seen version %d of %s (deleted: %v), and stores %d", seen.Version, key, seen.deleted, stored.Version)
				}
			}
		}
	}
}

// checkMessages checks that each member has received all messages.
func (w *sharedRunner) checkMessages() {
	for _, n := range w.Running() {
		n.shared.read()
		for _, m := range w.history.messages {
			if _, ok := n.shared.reader.received[m]; !ok {
				w.violate(n, m.from, invSharedOnce, "has not received message %d", m.seq)
			}
		}
	}
}

// The limits of the traffic without changes, on average over all members.
const (
	maxIdleBytes = 20 // per member and second; random runs have few members, and thus large deviations
	kindSummary  = 19 // the kinds of messages with digests of the data; see package replica
	kindDigests  = 20
)

// checkIdle checks the messages about shared data that were sent in the latest
// period, during which nothing was written.
func (w *sharedRunner) checkIdle(period time.Duration) {
	total, running := 0, w.Running()
	for _, n := range running {
		for kind, count := range n.shared.sent {
			if kind != kindSummary && kind != kindDigests && count > 0 {
				w.violate(n, "", invSharedQuiet, "sends %d messages of kind %d without changes", count, kind)
			}
		}
		if n.shared.waiting() {
			w.violate(n, "", invSharedQuiet, "broadcasts messages without changes")
		}
		total += n.shared.bytes
	}
	if perSecond := float64(total) / period.Seconds() / float64(len(running)); perSecond > maxIdleBytes {
		w.violate(nil, "", invSharedBounds, "%.1f bytes per member and second without changes", perSecond)
	}
}

// checkEmpty checks that no member stores any of the keys or messages.
// Deletions must have been forgotten, too.
func (w *sharedRunner) checkEmpty() {
	for _, n := range w.Running() {
		for _, key := range w.keys() {
			if v := n.shared.lookup(replica.Map, key); v.Version > 0 {
				w.violate(n, v.Writer, invSharedLifetime, "still stores %s", key)
			}
		}
		if count := n.shared.spaces[replica.Topic].Len(); count > 0 {
			w.violate(n, "", invSharedLifetime, "still stores %d messages", count)
		}
	}
}
