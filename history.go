package memberlist

import (
	"context"
	"iter"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/core/diagnose"
)

// HistoryKind is the kind of a [HistoryEntry].
type HistoryKind uint8

// The kinds of history entries.
const (
	HistoryJoined      HistoryKind = iota // the member is new or has returned
	HistoryUpdated                        // the member's metadata or address changed
	HistoryProbeFailed                    // the member did not answer this node
	HistorySuspected                      // some node reported that the member does not answer
	HistoryConfirmed                      // another node confirmed the suspicion
	HistoryRefuted                        // the member refuted the suspicion
	HistoryDied                           // the member did not refute the suspicion in time
	HistoryLeft                           // the member left, or was removed by ForceRemove
	HistorySuppressed                     // the member failed too often, and must answer pings for some time before it may return
	HistoryReconnected                    // the member answered this node again after a failure
)

// String returns the kind in lower case, for example "probe failed".
func (k HistoryKind) String() string { return diagnose.Kind(k).String() }

// HistoryEntry is an event in the history of a member.
type HistoryEntry struct {
	Time   time.Time
	Member string // the member's name; only the first 128 bytes
	Kind   HistoryKind

	// By is the name of the member that reported the event. It is the local
	// name if this node detected the event, and empty if the reporter is
	// unknown.
	By string

	// HealthScore is the health score of this node at the time of the event. If the
	// score is above 0, a problem of this node may have caused the event.
	HealthScore int

	// Detail describes the event further, for example "no ack in 1 s, 3
	// indirect pings without an ack, tcp: connection refused".
	Detail string

	// Missed is the number of entries before this one that [Memberlist.WatchHistory] has
	// skipped, because the loop was too slow.
	Missed int
}

// String describes the event without its time, for example "b was suspected by
// c".
func (e *HistoryEntry) String() string {
	text := e.Member + " " + diagnose.Kind(e.Kind).Verb()
	if e.By != "" && e.By != e.Member {
		text += " by " + e.By
	}
	if e.Detail != "" {
		text += " (" + e.Detail + ")"
	}
	return text
}

// historyEntry returns the public form of an entry.
func historyEntry(e *diagnose.Entry, missed int) HistoryEntry {
	return HistoryEntry{
		Time: e.Time, Member: e.Member, Kind: HistoryKind(e.Kind), By: e.By,
		HealthScore: int(e.Health), Detail: e.Detail(), Missed: missed,
	}
}

// History returns a member's events, oldest first, or all members' events if
// the name is empty. The node stores the latest 4,096 events, including events
// of former members.
func (m *Memberlist) History(member string) []HistoryEntry {
	entries := m.notifier.history.Of(member)
	if len(entries) == 0 {
		entries = m.notifier.history.Of(strings.TrimSpace(member))
	}
	list := make([]HistoryEntry, len(entries))
	for i := range entries {
		list[i] = historyEntry(&entries[i], 0)
	}
	return list
}

// WatchHistory returns the entries that are added to the history after the
// call. The loop over them ends when ctx is done or the node shuts down.
// Entries are skipped only if the loop is more than 4,096 entries behind; see
// [HistoryEntry.Missed].
func (m *Memberlist) WatchHistory(ctx context.Context) iter.Seq[HistoryEntry] {
	begin := m.notifier.history.Position()
	return func(yield func(HistoryEntry) bool) {
		for position := begin; ; {
			e, missed, changed := m.notifier.history.Next(position)
			if changed == nil { // e is the next entry
				position += uint64(missed) + 1
				if ctx.Err() != nil || !yield(historyEntry(&e, missed)) {
					return
				}
				continue
			}
			select {
			case <-changed: // an entry was added
			case <-ctx.Done():
				return
			case <-m.calls.Closed(): // the node shuts down
				return
			}
		}
	}
}
