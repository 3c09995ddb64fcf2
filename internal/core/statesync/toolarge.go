package statesync

// This file reports a state that fits into no push/pull.

import (
	"errors"
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/wire"
)

const (
	// tooLargeTTL is how long the problem lasts although other push/pulls succeed.
	// A node that cannot join retries sooner.
	tooLargeTTL = 5 * time.Minute

	tooLargeEffect = "New members cannot get the state, so a rolling deploy would lose it."
)

// checkSize begins or ends the problem for a result of LocalState. Some
// applications return their whole state only for a join, so a short result for
// another push/pull does not end it at once.
func (s *Syncer) checkSize(size int, join bool) error {
	if size <= maxUserState {
		if at := s.tooLargeJoin.Load(); join || at == nil || time.Since(*at) >= tooLargeTTL {
			s.Problems.Clear(diagnose.StateTooLarge, "")
		}
		return nil
	}
	if now := time.Now(); join {
		s.tooLargeJoin.Store(&now)
	} else {
		s.tooLargeJoin.Store(nil)
	}
	s.Problems.Set(diagnose.StateTooLarge, "",
		fmt.Sprintf("Delegate.LocalState returns %d bytes, but a push/pull carries at most %d. %s", size, maxUserState, tooLargeEffect))
	return fmt.Errorf("local state of %d bytes: %w: the maximum is %d", size, stream.ErrTooLarge, maxUserState)
}

// respond answers a request with this node's state, or says that it is too large.
// With encryption, the limit applies to the whole message, including the members.
func (s *Syncer) respond(r stream.Request, ours stream.State, mayOverrun bool) error {
	err := r.Respond(ours, mayOverrun)
	if !errors.Is(err, wire.ErrSealTooLarge) {
		return err
	}
	size := len(ours.User)
	s.Problems.SetFor(tooLargeTTL, diagnose.StateTooLarge, "encrypted",
		fmt.Sprintf("Delegate.LocalState returns %d bytes, so an encrypted push/pull exceeds its limit of %d. %s", size, maxUserState, tooLargeEffect))
	err = fmt.Errorf("local state of %d bytes: %w: the maximum is %d, including members and encryption", size, stream.ErrTooLarge, maxUserState)
	r.Refuse(err)
	return err
}
