package shards

import (
	"slices"
	"strings"

	"github.com/memberlist/memberlist/internal/shared/owners"
)

// Willingness says whether a participant takes shards.
type Willingness uint8

const (
	Unwilling  Willingness = iota // it does not serve, or does not call Run
	LastResort                    // only if no participant is Willing
	Willing                       // it serves
)

// Participant is a member that has opened the shards.
type Participant struct {
	Name        string
	Process     uint64 // random; another one after a restart
	Count       int    // its number of shards
	Willingness Willingness
}

// view is the participants that a member lists, sorted by name.
type view []Participant

// find returns the participant with this name, or nil.
func (v view) find(name string) *Participant {
	i, found := slices.BinarySearchFunc(v, name, func(p Participant, name string) int { return strings.Compare(p.Name, name) })
	if !found {
		return nil
	}
	return &v[i]
}

// lists reports whether a process is a participant.
func (v view) lists(name string, process uint64) bool {
	p := v.find(name)
	return p != nil && p.Process == process
}

// hash identifies the processes of the view. Their willingness does not count:
// members that disagree on it claim different shards, or the rule stops them.
func (v view) hash() (sum uint64) {
	for _, p := range v {
		sum += owners.Mix(owners.Hash(p.Name) ^ p.Process)
	}
	return sum
}

// candidates returns the participants that get shards, and their number of
// shards. If they have different numbers, the most frequent one wins, and then the
// higher one. So a rolling update changes the number once, half way.
func (v view) candidates() (names []string, count int) {
	level := LastResort
	if slices.ContainsFunc(v, func(p Participant) bool { return p.Willingness == Willing }) {
		level = Willing
	}
	votes := make(map[int]int)
	for _, p := range v {
		if p.Willingness == level {
			votes[p.Count]++
			if n := votes[p.Count]; n > votes[count] || n == votes[count] && p.Count > count {
				count = p.Count
			}
		}
	}
	for _, p := range v {
		if p.Willingness == level && p.Count == count {
			names = append(names, p.Name)
		}
	}
	return names, count
}
