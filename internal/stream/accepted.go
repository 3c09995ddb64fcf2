package stream

import "sync"

// maxEnded is the maximum number of ended connections for which the ID of the
// last message is stored. That is four times MaxStreams, and senders repeat a
// message at once.
const maxEnded = 4096

// accepted contains the IDs of received user messages, to recognize messages
// that are sent again. A sender repeats a message if it has received no
// acknowledgement. It waits for the acknowledgement before it sends the next
// message on a connection. So only the last message of each connection can be
// repeated, and only its ID is stored. The zero value is empty.
type accepted struct {
	mu    sync.Mutex // no other lock is taken while it is held
	ids   map[uint64]struct{}
	ended []uint64 // ring buffer with the ID of the last message of each ended connection
	next  int      // index of the oldest element of ended, if it is full
}

// add stores the ID of a message and reports whether the message is new.
// previous is the ID of the previous message on the same connection, or 0. A
// new message replaces it.
func (a *accepted) add(id, previous uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, repeated := a.ids[id]; repeated {
		return false
	}
	if a.ids == nil {
		a.ids = make(map[uint64]struct{})
	}
	delete(a.ids, previous)
	a.ids[id] = struct{}{}
	return true
}

// end is called when a connection has ended. lastID is the ID of its last
// message. It stays stored until maxEnded further connections have ended.
func (a *accepted) end(lastID uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.ended) < maxEnded {
		a.ended = append(a.ended, lastID)
		return
	}
	delete(a.ids, a.ended[a.next])
	a.ended[a.next] = lastID
	a.next = (a.next + 1) % maxEnded
}
