package join

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/task"
)

// Mode says which addresses an attempt joins, and how.
type Mode uint8

const (
	// All joins every address, also after this node has left.
	All Mode = iota
	// Missing joins the addresses that belong to no living member.
	Missing
	// Follow is Missing for the seeds of a node of which at least half of the
	// members have failed. The node at a seed must list a new member, and have the
	// name in the seed, if any.
	Follow
	// Reconnect is Follow, but fails if the node belongs to another cluster.
	Reconnect
)

const (
	// atOnce is the number of lookups that run at the same time, and that of
	// joins in mode All.
	atOnce = 10
	// missingAtOnce replaces atOnce in the other modes: the first push/pull
	// usually shows that the remaining addresses belong to members.
	missingAtOnce = 3
	// slotTime is the maximum time for which a lookup or a join counts toward
	// these limits. A healthy node answers sooner. One that hangs must not delay
	// other addresses for a whole timeout.
	slotTime = 100 * time.Millisecond
	// slowJoin is the time after which Options.Slow reports an address.
	slowJoin = 2 * time.Second
)

// Peer is a resolved address.
type Peer struct {
	Name string // the expected node name; empty: any name
	Addr netip.AddrPort
}

// String returns the address in the form of memberlist.Address.
func (p Peer) String() string {
	if p.Name == "" {
		return p.Addr.String()
	}
	return fmt.Sprintf("%s (%s)", p.Name, p.Addr)
}

// Failure is the error of one address.
type Failure struct {
	Addr string // a Peer, or the text that could not be resolved
	Err  error
}

// Result is the result of an attempt.
type Result struct {
	Joined   int // number of addresses that were joined or needed no join
	Failures []Failure
}

// Attempt resolves texts, which have the form "[name/]host[:port]", and joins
// the nodes at their addresses. Each is joined as soon as its address is known,
// because the lookup of another one may take very long. Attempt returns early
// when ctx is done or the node shuts down, even if a delegate blocks.
func (j *Joiner) Attempt(ctx context.Context, mode Mode, texts []string) Result {
	a := j.attempt(ctx, mode, texts)
	a.mu.Lock()
	defer a.mu.Unlock()
	if mode == All && a.result.Joined > 0 {
		j.remember(texts, a.reached)
	}
	return Result{a.result.Joined, slices.Clone(a.result.Failures)}
}

// attempt is the state of one call of Attempt.
type attempt struct {
	*Joiner
	mode           Mode
	lookups, joins *slots
	forwarded      *forwarders // those at the beginning

	mu      sync.Mutex // no other lock is acquired while it is held, except that of seeds
	members map[netip.AddrPort]bool
	tried   map[Peer]bool // different host names can have the same address
	result  Result
	// reached has the addresses of each text that were joined or belong to
	// members. failed has the texts with other addresses, or with none.
	reached map[string][]netip.AddrPort
	failed  map[string]bool
}

// attempt runs an attempt. After an early return, its goroutines may still
// change it.
func (j *Joiner) attempt(ctx context.Context, mode Mode, texts []string) *attempt {
	a := &attempt{
		Joiner: j, mode: mode, lookups: newSlots(atOnce), joins: newSlots(atOnce),
		tried: make(map[Peer]bool), reached: make(map[string][]netip.AddrPort), failed: make(map[string]bool),
	}
	if mode != All {
		a.joins, a.members = newSlots(missingAtOnce), j.Node.Addresses()
		if len(a.members) <= 1 { // a forwarder may have led to this node itself
			j.forgetForwarders()
		}
		texts = shuffled(texts) // otherwise all nodes would join the first address
	}
	a.forwarded = j.forwarders.Load()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	background := task.Caller{Group: j.Tasks}
	if err := background.Call(ctx, func() { a.run(ctx, texts) }); err != nil {
		a.fail("", fmt.Sprintf("%d addresses", len(texts)), err)
	}
	return a
}

// run resolves and joins all texts.
func (a *attempt) run(ctx context.Context, texts []string) {
	begun := a.evidence.begin()
	for _, text := range texts {
		a.lookups.Go(func() { a.resolve(ctx, text) })
	}
	a.lookups.Wait()
	a.evidence.resolved(!a.lookupFailed())
	a.joins.Wait()
	if !errors.Is(ctx.Err(), context.Canceled) { // at a deadline, the remaining addresses were silent
		a.evidence.end(begun, func(text string) bool { return a.mode == Missing || slices.Contains(texts, text) })
	}
}

// resolve resolves a text and starts the joins of its addresses.
func (a *attempt) resolve(ctx context.Context, text string) {
	var name string
	var addrs []netip.AddrPort
	err := a.lookups.do(ctx, func() (err error) {
		defer a.reportSlow("a host name to join is still being resolved", text)()
		name, addrs, err = a.Resolver.Resolve(ctx, text)
		return err
	})
	a.Node.Record(a.mode, Shorten(text), err)
	if err != nil {
		a.fail(text, text, err)
		return
	}
	if a.mode != All {
		addrs = shuffled(addrs)
	}
	for _, addr := range addrs {
		if to := (Peer{name, addr}); a.isNeeded(to) && a.isFirstTry(to) {
			a.joins.Go(func() { a.join(ctx, text, to) })
		} else {
			a.succeed(text, addr)
		}
	}
}

// join joins the node at one address of a text, and records the result.
func (a *attempt) join(ctx context.Context, text string, to Peer) {
	err := a.joins.do(ctx, func() error {
		if !a.isNeeded(to) { // the push/pull with an earlier address has added the member
			return nil
		}
		defer a.reportSlow("an address to join has not answered yet: is it right?", to.Addr.String())()
		return a.pushPull(ctx, text, to)
	})
	a.Node.Record(a.mode, to.Addr.String(), err)
	if err != nil {
		a.fail(text, to.String(), err)
		return
	}
	a.succeed(text, to.Addr)
}

// pushPull joins a node, and notes what this shows about its address.
func (a *attempt) pushPull(ctx context.Context, text string, to Peer) error {
	refused, err := a.Node.PushPull(ctx, a.mode, to)
	if refused {
		a.evidence.refused(text, to.Addr, err)
	}
	if err != nil {
		return err
	}
	a.evidence.accepted(to.Addr)
	if a.mode == All {
		return nil
	}
	members := a.Node.Addresses() // costs less than the push/pull
	if !members[to.Addr] {
		a.forwarded.add(to.Addr)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.members = members
	return nil
}

// isNeeded reports whether an address must be joined.
func (a *attempt) isNeeded(to Peer) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mode == All || !a.members[to.Addr] && !a.forwarded.has(to.Addr)
}

// isFirstTry reports whether no other text has led to the same peer. Mode All
// joins and counts a peer each time, as hashicorp/memberlist does.
func (a *attempt) isFirstTry(to Peer) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	again := a.tried[to]
	a.tried[to] = true
	return !again || a.mode == All
}

// succeed records that an address of a text needs no further join.
func (a *attempt) succeed(text string, addr netip.AddrPort) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.result.Joined++
	a.reached[text] = append(a.reached[text], addr)
}

// fail records the error of a text, or of one of its addresses.
func (a *attempt) fail(text, addr string, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.result.Failures = append(a.result.Failures, Failure{addr, err})
	a.failed[text] = true
}

// lookupFailed reports whether a DNS lookup has failed.
func (a *attempt) lookupFailed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.result.Failures, func(f Failure) bool { return errors.As(f.Err, new(*net.DNSError)) })
}

// reportSlow reports an address after slowJoin, unless stop is called before.
// Only in mode All does a user wait for the attempt.
func (a *attempt) reportSlow(message, addr string) (stop func()) {
	if a.mode != All {
		return func() {}
	}
	timer := time.AfterFunc(slowJoin, func() { a.Slow(message, Shorten(addr)) })
	return func() { timer.Stop() }
}

// shuffled returns the elements of list in random order.
func shuffled[T any](list []T) []T {
	list = slices.Clone(list)
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

// slots are goroutines of which only some do their work at the same time.
type slots struct {
	sync.WaitGroup
	taken chan struct{}
}

func newSlots(n int) *slots { return &slots{taken: make(chan struct{}, n)} }

// do waits for a free slot, and then runs f. The slot is free again when f has
// returned or slotTime has passed.
func (s *slots) do(ctx context.Context, f func() error) error {
	select {
	case s.taken <- struct{}{}:
		release := sync.OnceFunc(func() { <-s.taken })
		defer release()
		defer time.AfterFunc(slotTime, release).Stop()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}
