package peers

// This file decides when a member that has failed stops counting. There are two
// questions. It may run on the other side of a partition, which matters while that
// side may be the larger one. And it may return with the last copy of a map, which
// time alone does not change if it has a data directory.

import (
	"cmp"
	"slices"
	"time"
)

// maxSpread is the longest time between two departures of one partition, in detection
// times. A member that is cut off probes less often, and its suspicions last longer.
const maxSpread = 3

// Rivals returns the sorted names of the members that may run together on the other
// side of a partition. replicas is the number of living ones, including this member.
//
// Unless this member is alone, each failure is judged at its time: members that
// did not outnumber the survivors do not add to those that are lost later.
func (s *Departures) Rivals(now time.Duration, replicas int) (rivals []string) {
	names := s.Names((*Departure).MayRun)
	if replicas < 2 {
		return names
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(s.ByName[a].At, s.ByName[b].At) })
	maxGap, first := maxSpread*s.detectionTime, 0
	for i, name := range names {
		d, isLast := s.ByName[name], i+1 == len(names)
		if !isLast && s.ByName[names[i+1]].mayBeLostWith(d, maxGap) {
			continue
		}
		mayGrow := isLast && now-d.At <= maxGap
		if together := names[first : i+1]; mayGrow || IsOutnumbered(d.survivors, len(together)) {
			rivals = append(rivals, together...)
		}
		first = i + 1
	}
	slices.Sort(rivals)
	return rivals
}

// mayBeLostWith reports whether one failure may have caused this departure and the
// previous one.
func (d *Departure) mayBeLostWith(previous *Departure, maxGap time.Duration) bool {
	return d.At-previous.At <= maxGap && d.reachedAt <= previous.At
}

// IsOutnumbered reports whether some replicas may be the ones that are cut off.
func IsOutnumbered(replicas, rivals int) bool { return replicas < max(2, rivals) }

// GiveUp stops waiting for the members that have been gone for UnreachableTimeout,
// unless this member is alone or outnumbered. replicas is the number of living
// ones, and withRoom of those that can keep further maps. Both include this member.
//
// A member with a data directory still counts for the maps that it lists. If it has
// too many to list them, it counts until its late maps have been copied.
func (s *Departures) GiveUp(now time.Duration, replicas, withRoom int) {
	mayGiveUp := !IsOutnumbered(replicas, len(s.Rivals(now, replicas)))
	for _, d := range s.ByName {
		if d.Stores && withRoom < 2 && now < d.CopiedAt {
			d.CopiedAt = now + UnreachableTimeout
		}
		if mayGiveUp && d.IsAwaited && now-d.At >= UnreachableTimeout {
			d.IsOverdue = true
			d.IsAwaited = d.Stores && !d.HasMany || s.MayHaveLastCopy(d, now)
		}
	}
}

// MayHaveLastCopy reports whether a late map may remain only in a data directory of
// this member, or of one that was lost with it.
func (s *Departures) MayHaveLastCopy(d *Departure, now time.Duration) bool {
	if !d.MayReturn() {
		return false
	}
	if d.Stores && now < d.CopiedAt {
		return true
	}
	for _, other := range s.ByName {
		if other != d && d.mayShareLastCopies(other) {
			return true
		}
	}
	return false
}

// mayShareLastCopies reports whether two members may have had both replicas of a
// late map, one of them in a data directory, and neither could copy it. A member
// without a directory matters only if neither lists its maps.
func (d *Departure) mayShareLastCopies(other *Departure) bool {
	matter := d.Stores && other.Stores || (d.Stores || other.Stores) && d.HasMany && other.HasMany
	return matter && d.MayReturn() && other.MayReturn() && d.At < other.CopiedAt && other.At < d.CopiedAt
}
