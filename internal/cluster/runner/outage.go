package runner

// This file says why the calls of a KV fail, or would after one more failure.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
)

// UnservedError is the ErrNotAdmitted of a KV.
type UnservedError struct {
	Subject     Subject
	Reason      string
	LacksVoters bool  // most are absent, so no other reason matters yet
	Cause       error // of the context
}

// Error implements error. The reason comes last, because it may end with a command.
func (e *UnservedError) Error() string {
	return fmt.Sprintf("cluster: %v: the call has not run (%v), because %s", e.Subject, e.Cause, e.Reason)
}

// Unwrap returns ErrNotAdmitted and the error of the context.
func (e *UnservedError) Unwrap() []error { return []error{ErrNotAdmitted, e.Cause} }

// unserved implements placement.
func (s *Shards) unserved(ctx context.Context, owner string, isSilent bool) error {
	s.lockCurrent()
	defer s.mu.Unlock()
	now, e := s.situationLocked(), &UnservedError{Subject: s.subject(), Cause: ctx.Err()}
	e.Reason = s.voters.tooFew(s.view)
	e.LacksVoters = e.Reason != ""
	if e.LacksVoters && len(s.view.Members) <= 1 && !s.hasSeenOwner {
		e.Reason += ". Start them. A program that is meant to run alone needs neither KVOptions.Voters nor Options.Seeds"
	}
	e.Reason = cmp.Or(now.conflict, e.Reason, s.voters.recovering(s.view), s.voters.tooBlank(s.view), now.ownerObstacle(s.opts.Self, owner, isSilent))
	return e
}

// ownerObstacle says why the owner of a key, which may be "", does not serve it. It is
// never "".
func (s situation) ownerObstacle(self, owner string, isSilent bool) string {
	m := s.view.find(owner)
	switch {
	case m == nil:
		return "no " + s.ownerNoun() + " takes its keys: all are starting, draining or unhealthy"
	case owner == self && !s.hasLease:
		return fmt.Sprintf("no majority of the %d voters confirms the lease of this node", len(s.voters.names))
	case isSilent:
		return fmt.Sprintf("the key's owner %q does not answer", owner)
	case m.Offers[s.voters.shards].Full:
		return kvNoRoom
	}
	text := fmt.Sprintf("the key's owner %q does not serve it yet, which is usual for some seconds after a start or a failure. "+
		"If it lasts, the problems of that member have the cause", owner)
	if absent := s.voters.absent(s.view); len(absent) > 0 {
		text += ". These voters are absent: " + someNames(absent)
	}
	return text
}

// ownerNoun says which members can own the keys of a KV.
func (s situation) ownerNoun() string {
	if len(s.voters.names) > 0 {
		return "voter"
	}
	return "member that stores it"
}

// outage says why the calls of a KV fail until an operator acts, although most voters are
// present. Otherwise it returns "".
func (s situation) outage() string {
	if _, isKV := s.voters.subject().KV(); !isKV || len(s.voters.names) == 0 || s.voters.tooFew(s.view) != "" {
		return ""
	}
	isGone := func(voter string) bool { return s.view.find(voter) == nil } // the others may yet open the KV in a deploy
	switch blank := s.voters.tooBlank(s.view); {
	case s.conflict != "":
		return s.conflict
	case blank != "" && slices.ContainsFunc(s.voters.names, isGone):
		return blank
	case s.awaitsNewest && !s.voters.areInUse(s.view):
		return "the voters wait for one that may have newer data. A further problem of this node says how to go on"
	}
	return ""
}

// outageProblem describes an outage that has lasted, or returns "".
func (m *monitor) outageProblem(s situation) string {
	reason := s.outage()
	m.outages = inARow(m.outages, reason != "")
	if m.outages < stuckIntervals {
		return ""
	}
	return "calls fail, because " + reason
}

// absenceProblem names the voters of a KV that have been no members for long, or returns
// "". A misspelled name shows in nothing else while the other voters are a majority.
func (m *monitor) absenceProblem(s situation) string {
	if _, isKV := s.voters.subject().KV(); !isKV {
		return ""
	}
	var missing []string
	earlier := m.absences
	m.absences = make(map[string]int)
	for _, name := range s.voters.names {
		if s.view.find(name) == nil {
			m.absences[name] = earlier[name] + 1
		}
		if m.absences[name] >= absentIntervals {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 || s.voters.tooFew(s.view) != "" { // that is no_quorum
		return ""
	}
	return "it survives fewer failures, because these voters are no members: " + someNames(missing) + ". Start them, or correct their names"
}
