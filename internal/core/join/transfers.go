package join

// This file keeps a node from being ready while the application's state is on
// its way. Any push/pull may bring it: a restarted node is often found by its
// members before it has tried a seed.

// transfers counts the push/pulls for which a node that is not ready waits.
type transfers struct {
	requested int  // the other node has not begun to send
	arriving  int  // the state is being read or merged
	ended     bool // one has succeeded or failed
	merged    bool // one has succeeded
}

// delays reports whether a node must wait before it enters a ready state. It
// waits for each state that is arriving, because the quickest one may be that of
// another new node. It waits for a silent address only if it has members, and
// the state of none.
func (t *transfers) delays(ready State) bool {
	return t.arriving > 0 || ready == Joined && t.requested > 0 && !t.merged
}

// A Transfer is a push/pull with the state of the application. Its methods must
// not be called concurrently.
type Transfer struct {
	joiner *Joiner
	count  *int // the field of transfers that counts it; nil if none does
}

// BeginTransfer records that a push/pull begins. The caller must call End.
func (j *Joiner) BeginTransfer() *Transfer {
	j.mu.Lock()
	defer j.mu.Unlock()
	r, t := &j.readiness, &Transfer{joiner: j}
	isLate := r.verdict.State == Loading && r.transfers.ended // overlapping push/pulls must not delay it for ever
	if !r.verdict.Ready() && !isLate {
		t.moveTo(&r.transfers.requested)
	}
	return t
}

// Arrive records that the other node has begun to send.
func (t *Transfer) Arrive() {
	if t.count != nil {
		t.joiner.change(func() { t.moveTo(&t.joiner.readiness.transfers.arriving) })
	}
}

// End records that the application has merged the state, or will not get it.
// Further calls have no effect.
func (t *Transfer) End(merged bool) {
	if t.count == nil {
		return
	}
	t.joiner.change(func() {
		all := &t.joiner.readiness.transfers
		all.ended, all.merged = true, all.merged || merged
		t.moveTo(nil)
	})
}

// moveTo changes the field that counts t. Joiner.mu must be held.
func (t *Transfer) moveTo(count *int) {
	if t.count != nil {
		*t.count--
	}
	if count != nil {
		*count++
	}
	t.count = count
}
