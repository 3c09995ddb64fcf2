package main

import "sync"

// deliveries checks that each reliable message that was sent successfully
// arrives exactly once.
type deliveries struct {
	violations *violations

	mu        sync.Mutex
	last      uint64                     // id of the last message
	ignored   uint64                     // messages up to this id are no longer checked
	pending   map[uint64]*pendingMessage // by id
	sent      int                        // number of successful sends
	delivered int                        // number of messages that have arrived
	failed    int                        // number of failed sends
}

// pendingMessage is a message that has not arrived.
type pendingMessage struct {
	to         *app
	mustArrive bool // sending succeeded
}

// beforeSend registers a new message to an application and returns its id.
func (d *deliveries) beforeSend(to *app) (id uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last++
	d.pending[d.last] = &pendingMessage{to: to}
	return d.last
}

// afterSend records the result of sending a message. err is nil if it was sent
// successfully.
func (d *deliveries) afterSend(id uint64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		d.failed++
		return
	}
	d.sent++
	if msg := d.pending[id]; msg != nil {
		msg.mustArrive = true
	}
}

// received records that a message has arrived at an application. It checks that
// this is the right node and that the message arrives for the first time.
func (d *deliveries) received(id uint64, by *app) {
	d.mu.Lock()
	defer d.mu.Unlock()
	msg := d.pending[id]
	if msg == nil {
		if id > d.ignored {
			d.violations.add("message %d arrived twice at %s", id, by.name)
		}
		return
	}
	if msg.to.name != by.name {
		d.violations.add("message %d for %s arrived at %s", id, msg.to.name, by.name)
	}
	d.delivered++
	delete(d.pending, id)
}

// missing returns the number of messages that were sent successfully but have
// not arrived. Messages to stopped applications do not count.
func (d *deliveries) missing() (n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, msg := range d.pending {
		if msg.mustArrive && !msg.to.stopped.Load() {
			n++
		}
	}
	return n
}

// ignoreEarlier ends the checks of all messages that were sent so far. It is
// called at the end of a round.
func (d *deliveries) ignoreEarlier() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.pending)
	d.ignored = d.last
}

// counts returns the numbers of successful sends, of arrived messages and of
// failed sends.
func (d *deliveries) counts() (sent, delivered, failed int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sent, d.delivered, d.failed
}
