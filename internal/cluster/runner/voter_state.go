package runner

import "github.com/memberlist/memberlist/internal/cluster/shards"

// VoterLack says in a few words why the other voters cannot rely on this one now, or
// returns "". The status page shows these words.
func (s *Shards) VoterLack() string {
	_, diskFailsNow := s.host.Saves()
	s.lockCurrent()
	defer s.mu.Unlock()
	self := s.view.find(s.opts.Self)
	if self == nil || self.Starting {
		return "starting"
	}
	switch o, now := self.Offers[s.opts.Name], s.situationLocked(); {
	case self.Retired:
		return "draining"
	case diskFailsNow || o.Disk == diskFails:
		return "disk failing"
	case o.Full:
		return "store full"
	case self.Health.Unhealthy:
		return "unhealthy"
	case o.Recovering || o.Young || !o.Runs:
		return "starting"
	case !now.hasLease || now.conflict != "":
		return "no quorum"
	case o.Memory != shards.Intact || now.isWaiting:
		return "catching up"
	}
	return ""
}
