package replica

import (
	"maps"
	"slices"
)

// A draft is a change of a map whose data this member is still waiting for. Only
// its own member sees it. When the data has arrived, the draft is published with
// the time of its call, unless the key has a value that the application has not
// seen, or a later deletion. So a program can put default values at any time.
type draft struct {
	*entry        // its version is the time of the call
	seen   uint64 // hash of the stored entry at the first call for this key, or 0
}

// setDraft stores a change as a draft.
func (m *Member) setDraft(sp *Space, e *entry) {
	before, d := sp.visible(e.key), sp.drafts[e.key]
	if d != nil {
		m.release(sp, d.entry)
	} else {
		if d = new(draft); before != nil {
			d.seen = before.hash
		}
		if sp.drafts == nil {
			sp.drafts = make(map[string]*draft)
		}
		sp.drafts[e.key] = d
	}
	d.entry, e.isDraft = e, true
	m.retain(sp, e)
	m.noteVisible(sp, e.key, before, e)
	m.noteUnsaved(sp, e.key, before.isValue() && !e.isValue())
	m.noteUnconfirmed(sp)
}

// replaces reports whether the draft may replace the stored entry of its key,
// which may be nil.
func (d *draft) replaces(stored *entry) bool {
	return stored == nil || stored.hash == d.seen || !stored.isValue() && stored.version <= d.version
}

// published returns the entry that replaces stored. If weak is true, other
// members may have entries that this one has not seen. These must stay.
func (d *draft) published(stored *entry, weak bool) *entry {
	e := &entry{key: d.key, value: d.value, writer: d.writer, deleted: d.deleted, ttl: d.ttl, written: d.written}
	if weak {
		e.version = weakVersion(d.version, stored)
	} else {
		e.version = ordinaryVersion(d.version, d.writer, stored)
	}
	return e
}

// publishDrafts publishes or ignores all drafts of a space.
func (m *Member) publishDrafts(sp *Space, weak bool) {
	for _, key := range slices.Sorted(maps.Keys(sp.drafts)) {
		d, stored := sp.drafts[key], sp.table.find(key)
		m.release(sp, d.entry)
		if d.replaces(stored) {
			stored = d.published(stored, weak)
			m.publish(sp, stored) // the application sees no change, because the draft still hides the entry
			delete(sp.drafts, key)
			continue
		}
		delete(sp.drafts, key)
		if d.isValue() || stored.isValue() {
			sp.ignore(key)
		}
		m.noteVisible(sp, key, d.entry, stored)
		m.noteUnsaved(sp, key, d.isValue())
	}
	sp.drafts = nil
}

// ignore records that a change of this member has had no effect.
func (sp *Space) ignore(key string) {
	if sp.ignored == nil {
		sp.ignored = make(map[string]struct{})
	}
	sp.ignored[key] = struct{}{}
}

// Ignored returns the keys of this member's drafts and weak changes that have
// given way to the data of others since the last call. It leaves out keys that
// this member has changed again. Ignored changes the space.
func (sp *Space) Ignored() []string {
	keys := slices.Sorted(maps.Keys(sp.ignored))
	sp.ignored = nil
	return keys
}
