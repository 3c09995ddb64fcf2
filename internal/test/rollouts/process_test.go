package rollouts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
)

// A process is one run of the program.
type process struct {
	replica
	role       role
	slot       int // the same for a member and its replacements; negative unless it is a stateful member
	name, host string
	addr       string
	seeds      []string // the hosts, if they are fixed
	started    time.Time

	predecessor *process // in its slot, or nil
	isExpected  bool     // its predecessor had this name and address, and has not left

	list      atomic.Pointer[memberlist.Memberlist]
	cancel    context.CancelFunc
	log       logWatch
	lookups   lookups
	isReady   atomic.Bool
	isVisited atomic.Bool
	isJoining atomic.Bool // its program waits for Join
	firstMet  atomic.Pointer[meeting]
	missedBy  atomic.Pointer[[]*process] // those that waited for Join when it left or crashed
	fromAPI   atomic.Pointer[[]string]   // all addresses that it has got there; nil before the first answer
	exited    atomic.Value               // an exit, from the moment when the process is told to end
}

func (p *process) String() string { return fmt.Sprint(p.name, "@", p.addr) }

func (p *process) isExiting() bool { return p.exited.Load() != nil }

// memberAddrs returns the addresses of the members that the process lists.
func (p *process) memberAddrs() (addrs []string) {
	for _, member := range p.list.Load().Members() {
		addrs = append(addrs, member.Address())
	}
	return addrs
}

// A meeting describes the first other member of a process, at the time of its event.
type meeting struct {
	name      string
	emptyPeer *process // the member, if it has restarted, and neither has the bulk nor lists a stateful member with it
}

// noteMember is the process's NotifyJoin.
func (p *process) noteMember(name string, stateful func() []*process) {
	if name == p.name || p.firstMet.Load() != nil {
		return
	}
	first := &meeting{name: name}
	holders := slices.DeleteFunc(stateful(), func(k *process) bool { return !k.writes().has(bulk) })
	for _, k := range stateful() {
		if k.name == name && k.predecessor != nil && k.list.Load() != nil && !listsAny(k, holders) { // it lists itself
			first.emptyPeer = k
		}
	}
	p.firstMet.Store(first)
}

func (p *process) hasFirstMetVisitor() bool {
	first := p.firstMet.Load()
	return first != nil && strings.HasPrefix(first.name, visitorPrefix)
}

// hasFirstMetEmptyPeer reports whether p has first met an empty stateful member, and one of
// the two runs at the first seed.
func (p *process) hasFirstMetEmptyPeer() bool {
	first := p.firstMet.Load()
	return first != nil && first.emptyPeer != nil && (p.slot == 0 || first.emptyPeer.slot == 0)
}

// isForgottenBy reports whether none of the members looks for p, because each one
// waited for Join when the predecessor of p exited.
func (p *process) isForgottenBy(members []*process) bool {
	if p.predecessor == nil || p.isExpected {
		return false
	}
	missedBy := p.predecessor.missedBy.Load()
	return missedBy != nil && !slices.ContainsFunc(members, func(m *process) bool { return !slices.Contains(*missedBy, m) })
}

// hasReadyNode reports whether WaitReady would return nil at once.
func (p *process) hasReadyNode() bool {
	list := p.list.Load()
	return list != nil && list.CheckReady() == nil
}

// serves reports whether the process takes requests.
func (p *process) serves() bool { return p.isReady.Load() && !p.isExiting() }

// A replica is the program's store with its node.
type replica interface {
	// start creates the node, and waits until it is ready or ctx is done.
	start(ctx context.Context) error
	// write adds a write to the store, which spreads it.
	write(n int) error
	// writes returns the contents of the store.
	writes() writeSet
	// stop shuts the node down, after Leave if graceful is true.
	stop(graceful bool)
}

// environment is what a replica gets from its surroundings.
type environment struct {
	program
	role  role
	conf  *memberlist.Config
	seeds discover.Source

	created     func(*memberlist.Memberlist) // called before the node joins
	answersJoin func()                       // called when a join is in progress
	isJoining   *atomic.Bool                 // set during a call of Join
	meter       *meter
	tracef      func(format string, args ...any)
}

// leaveTimeout is the argument of Leave.
const leaveTimeout = 5 * time.Second

func newReplica(env environment) replica {
	if env.store == clusterMap && env.role == stateful {
		return newMapReplica(env)
	}
	return newDelegateReplica(env)
}
