package entries

// Event is something that has happened in a Store. Its caller decides what
// follows from it.
type Event struct {
	Kind          EventKind
	Map           *Map
	Key           string
	Before, After *Entry // either may be nil
	Reason        string // only if Kind is Dropped
}

// IsExpiry reports whether the value Before has ended because of its TTL. An expiry
// keeps the value's version, also if it arrives as the tombstone of a member on which
// the TTL has ended a moment sooner. A deletion is a change with a version of its own.
func (e *Event) IsExpiry() bool {
	was, is := e.Before, e.After
	return was.IsValue() && was.TTL > 0 && is != nil && !is.IsValue() &&
		is.Timestamp() == was.Timestamp() && (is.Writer == was.Writer || is.Writer == "")
}

// EventKind is the kind of an Event.
type EventKind uint8

// The kinds of events. One change usually causes several.
const (
	Changed      EventKind = iota // the entry of Key has changed
	Shown                         // the value that the application sees has changed
	Published                     // After is a change of this member that the others must receive; it replaces Before
	Revived                       // After is a tombstone or a promoted default that others lack, since they have sent an older entry
	Arriving                      // After is a new message of another member, which is shown next
	NoRoom                        // a received entry was refused because the store is full
	Drafted                       // After is a new draft
	DraftIgnored                  // the draft Before has given way to the entry of another member
	Forgot                        // Map.Forgotten or Map.Floor has grown
	Dropped                       // data was discarded
)

// maxReusedEvents is the capacity above which the queue of events is not
// reused. Only thousands of lifetimes that end at once, or of drafts, exceed
// it.
const maxReusedEvents = 1024

// events is a queue.
type events struct {
	list []Event
	next int // index of the oldest one
}

func (s *Store) report(e Event) { s.events.list = append(s.events.list, e) }

// drop reports that data was discarded.
func (s *Store) drop(reason string) { s.report(Event{Kind: Dropped, Reason: reason}) }

// NextEvent removes and returns the oldest event. ok is false if there is none.
// The caller takes all events after each call that changes the store.
func (s *Store) NextEvent() (e Event, ok bool) {
	q := &s.events
	if q.next < len(q.list) {
		e = q.list[q.next]
		q.list[q.next] = Event{}
		q.next++
		return e, true
	}
	q.list, q.next = q.list[:0], 0
	if cap(q.list) > maxReusedEvents {
		q.list = nil
	}
	return e, false
}
