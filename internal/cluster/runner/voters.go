package runner

import (
	"cmp"
	"fmt"
	"time"
)

// voters are the voters of the shards with one name, if they have any. The
// methods judge them by their offers.
type voters struct {
	shards string
	names  []string
	lease  time.Duration
}

// obstacle says why the voters permit no move, or returns "".
func (q voters) obstacle(v *View) string { return cmp.Or(q.tooFew(v), q.tooYoung(v)) }

// tooFew says which voters are missing if a view has no majority of them, or
// returns "".
func (q voters) tooFew(v *View) string {
	absent := q.absent(v)
	if q.suffice(len(q.names) - len(absent)) {
		return ""
	}
	return fmt.Sprintf("no majority of the %d voters has opened them, since these are missing: %s", len(q.names), someNames(absent))
}

// tooYoung says which voters are new if too few others count, or returns "".
func (q voters) tooYoung(v *View) string {
	counting := q.filter(v, func(o Offer) bool { return o.Count > 0 && !o.Young })
	if q.suffice(len(counting)) {
		return ""
	}
	young := q.filter(v, func(o Offer) bool { return o.Young })
	return fmt.Sprintf("voters count only %v after their start, and these are new: %s", 2*q.lease, someNames(young))
}

// suffice reports whether n voters are a majority, or none is needed.
func (q voters) suffice(n int) bool { return len(q.names) == 0 || n > len(q.names)/2 }

// absent returns the voters that are no members with these shards.
func (q voters) absent(v *View) []string {
	return q.filter(v, func(o Offer) bool { return o.Count == 0 })
}

// filter selects voters by their offer, which is zero for an absent one.
func (q voters) filter(v *View, selected func(Offer) bool) (names []string) {
	for _, name := range q.names {
		var o Offer
		if m := v.find(name); m != nil {
			o = m.Offers[q.shards]
		}
		if selected(o) {
			names = append(names, name)
		}
	}
	return names
}
