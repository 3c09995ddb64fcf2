package main

import (
	"errors"
	"fmt"
	"sync/atomic"
)

// A push/pull carries at most 20 MiB. With a larger map no member can join, and
// a rolling restart loses everything. A member knows only the writes that have
// reached it, so there are two limits, whose sum fits. In a partition each side
// may fill the map, so together they may exceed it.
const (
	maxSize   = 8 << 20  // bytes in this replica
	maxUnsent = 10 << 20 // bytes that all members together have accepted, and still queue
)

var (
	errFull = fmt.Errorf("the map is full: the limit is %d MiB, including tombstones", maxSize>>20)
	errBusy = errors.New("writes arrive faster than gossip spreads them")
)

// checkRoom returns an error unless the map may grow by so many bytes. s.mu must
// be held.
func (s *store) checkRoom(growth int) error {
	switch {
	case growth <= 0:
		return nil
	case s.size+growth > maxSize:
		return errFull
	case s.unsent.Load()*int64(s.list.NumMembers()) > maxUnsent:
		return errBusy
	}
	return nil
}

// ownUpdate is an update that counts as unsent while it is queued.
type ownUpdate struct {
	update
	unsent *atomic.Int64
}

func (u ownUpdate) Finished() { u.unsent.Add(-int64(len(u.msg))) }
