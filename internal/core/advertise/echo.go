package advertise

import (
	"net/netip"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/swim"
)

// echoPatience is the time for the two round trips of an echo on a slow link.
const echoPatience = 3 * time.Second

// cluster is how the rules question the other members.
type cluster interface {
	// others iterates over the other members in any state, including the failed
	// ones. yield must not block or use the cluster.
	others(yield func(swim.Member) bool)
	// echo asks a member to ping this node at an address. One answer follows.
	echo(via *swim.Identity, at netip.Addr) <-chan swim.Answer
}

// engineCluster implements cluster.
type engineCluster struct{ *engine.Engine }

func (e engineCluster) others(yield func(swim.Member) bool) {
	e.View(func(s *swim.Machine) {
		for x := range s.All {
			if !x.Local && !yield(x) {
				return
			}
		}
		s.Failed(yield)
	})
}

func (e engineCluster) echo(via *swim.Identity, at netip.Addr) <-chan swim.Answer {
	answer := make(chan swim.Answer, 1)
	e.Step(func(s *swim.Machine, now time.Time) { s.Echo(now, via, at, echoPatience, answer) })
	return answer
}

// isLiving reports whether a member is alive or suspect. No other member is chosen
// for an echo, because its address may belong to another cluster now.
func isLiving(x swim.Member) bool { return x.State <= swim.Suspect }

// sampleLiving returns up to sampledMembers living members for which wanted returns
// true. The limits of cluster.others apply to wanted.
func sampleLiving(c cluster, wanted func(swim.Member) bool) (sample []*swim.Identity) {
	for x := range c.others {
		if isLiving(x) && wanted(x) {
			sample = append(sample, x.Identity)
		}
		if len(sample) == sampledMembers {
			break
		}
	}
	return sample
}

// tally counts the echoes at one address. The zero value has none.
type tally struct {
	asked   int
	reached int // as of the latest collect
	pending []<-chan swim.Answer
}

// add adds an echo that has just been requested.
func (t *tally) add(answer <-chan swim.Answer) {
	t.asked++
	t.pending = append(t.pending, answer)
}

// collect counts the answers that have arrived.
func (t *tally) collect() {
	t.pending = slices.DeleteFunc(t.pending, func(answer <-chan swim.Answer) bool {
		select {
		case a := <-answer:
			if a.OK {
				t.reached++
			}
			return true
		default:
			return false
		}
	})
}
