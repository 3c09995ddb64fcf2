package stream

import "sync"

// maxEnded is the maximum number of ended connections for which the ID of the
// last message is stored. That is four times MaxStreams, and senders repeat a
// message at once.
const maxEnded = 4096

// duplicates contains the IDs of received user messages, to recognize messages
// that are sent again. A sender repeats a message if it has received no
// acknowledgement. It waits for the acknowledgement before it sends the next
// message on a connection. So only the last message of each connection can be
// repeated, and only its ID is stored. It must stay as long as the connection
// does, so a recent.Map, which forgets by age, does not fit. The zero value is
// empty.
type duplicates struct {
	mu    sync.Mutex // no other lock is taken while it is held
	ids   map[uint64]struct{}
	ended []uint64 // ring buffer with the ID of the last message of each ended connection
	next  int      // index of the oldest element of ended, if it is full
}

// add stores the ID of a message and reports whether the message is new.
// previous is the ID of the previous message on the same connection, or 0. A
// new message replaces it.
func (d *duplicates) add(id, previous uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, repeated := d.ids[id]; repeated {
		return false
	}
	if d.ids == nil {
		d.ids = make(map[uint64]struct{})
	}
	delete(d.ids, previous)
	d.ids[id] = struct{}{}
	return true
}

// end is called when a connection has ended. lastID is the ID of its last
// message. It stays stored until maxEnded further connections have ended.
func (d *duplicates) end(lastID uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.ended) < maxEnded {
		d.ended = append(d.ended, lastID)
		return
	}
	delete(d.ids, d.ended[d.next])
	d.ended[d.next] = lastID
	d.next = (d.next + 1) % maxEnded
}
