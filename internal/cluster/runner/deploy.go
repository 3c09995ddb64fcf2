package runner

import (
	"fmt"
	"slices"
)

// deploy recognizes a rolling deploy that adds or removes a KV. For a while, too few
// voters have opened it, but nothing has failed, and programs are not meant to call it.
// That is only a warning. The lack of a majority stays critical unless all of these hold:
//
//   - Most voters are members, so their names are right.
//   - No voter that had opened the KV has failed. It may have drained for its restart.
//   - All members that have opened the KV list the same voters.
type deploy struct {
	problem string   // describes the deploy, or is "" if there is none
	relied  []string // the voters that had the KV open and did not drain when they were last listed
}

// update is called with each new view.
func (d *deploy) update(q voters, v *View) {
	d.relied = slices.DeleteFunc(slices.Clone(q.names), func(name string) bool {
		if m := v.find(name); m != nil {
			return m.Retired || !m.Offers[q.shards].isOpen()
		}
		return !slices.Contains(d.relied, name)
	})
	isListed := func(name string) bool { return v.find(name) != nil }
	isGone := func(name string) bool { return !isListed(name) }
	hasOtherVoters := func(m Member) bool {
		o := m.Offers[q.shards]
		return o.isOpen() && !slices.Equal(o.Voters, q.names)
	}
	d.problem = ""
	if q.tooFew(v) != "" && q.names.Most(isListed) && !slices.ContainsFunc(d.relied, isGone) && !slices.ContainsFunc(v.Members, hasOtherVoters) {
		without := slices.DeleteFunc(q.absent(v), isGone)
		d.problem = fmt.Sprintf("calls fail until most voters have opened it, and these run without it: %s. That should last only for one deploy", someNames(without))
	}
}
