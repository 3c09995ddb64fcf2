package memberlist

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/join"
	"github.com/memberlist/memberlist/internal/logging"
	"github.com/memberlist/memberlist/internal/swim"
	"github.com/memberlist/memberlist/internal/task"
)

const (
	// joinsAtOnce is the number of addresses that Join tries at the same time,
	// not counting those that have taken longer than joinGrace.
	joinsAtOnce = 10
	// joinGrace is the maximum time for which an address occupies one of the
	// joinsAtOnce slots. A healthy node answers sooner. A node that hangs must
	// not delay other addresses for a whole TCPTimeout.
	joinGrace = 100 * time.Millisecond
)

// Join is JoinContext without a context.
func (m *Memberlist) Join(existing []string) (int, error) {
	return m.JoinContext(context.Background(), existing)
}

// JoinContext joins a cluster: it does a push/pull with the nodes at the given
// addresses. It returns the number of addresses that succeeded. If at least one
// did, the error is nil, unless Shutdown was called. The address of this node
// itself counts, too. When JoinContext returns, NotifyJoin has been called for
// every new member.
//
// An address is [name/]host[:port]. The default port is Config.BindPort. Host
// names are resolved as described at Config.DNSConfigPath, and all addresses of
// a name are tried. Spaces and empty strings are ignored. One string may contain
// several addresses with commas between them. About ten addresses are tried at
// once. An address that does not answer takes up to twice Config.TCPTimeout,
// without delaying the others.
//
// After Leave, JoinContext makes the node a member again as soon as an address
// accepts the connection. So programs that join repeatedly in the background
// must stop that before Leave. In the first 10 s after Leave, joining the
// address of a failed member does not make the node a member again. The reason
// is that Serf continues to join failed members for some seconds after Leave.
//
// Even without addresses, JoinContext announces metadata that was assigned to
// LocalNode().Meta, and starts to use delegates that were set in the Config
// after Create.
//
// Errors: ErrShutdown, or the errors of all addresses, joined as by errors.Join.
// The text contains the first ten. Each of these is a *JoinError. It wraps a *RemoteError, *VersionError,
// *VetoError, *AddressError, ErrNameRequired, a network error or the error of
// ctx.
func (m *Memberlist) JoinContext(ctx context.Context, existing []string) (int, error) {
	existing = join.SplitList(existing)
	if !m.created() && len(existing) == 0 { // m is nil or the zero value
		return 0, nil
	}
	if m.isShutdown() {
		return 0, ErrShutdown
	}
	m.adoptDelegates()
	m.announceAssignedMeta(ctx)
	if len(existing) == 0 {
		return 0, nil
	}
	resumeMessages := m.engine.Inbox.DelayMessages(true) // during a first Join, user messages wait: see Delegate.NotifyMsg
	defer resumeMessages()
	joined, err := m.joinAll(ctx, existing)
	m.flushEvents(ctx)
	switch {
	case joined == 0: // Join returns the error
	case err != nil:
		m.log.Warn("some addresses could not be joined", logging.Error(err))
	case m.alone(): // normal for the first node of a cluster
		m.log.Info("this node has joined no other one, and is alone until another node joins it",
			"addresses", listed(existing, len(existing), " "))
	}
	switch {
	case m.isShutdown():
		return joined, ErrShutdown
	case joined > 0:
		return joined, nil
	default:
		return 0, err
	}
}

// alone reports whether this node knows no other member.
func (m *Memberlist) alone() bool {
	return !slices.ContainsFunc(m.Members(), func(n *Node) bool { return n.Name != m.conf.Name })
}

// joinResults collects the results of one call of Join or JoinMissing.
type joinResults struct {
	mu     sync.Mutex // no other lock is acquired while it is held
	joined int
	errs   []error
}

// add records that an address was joined, or the error if it was not.
func (results *joinResults) add(addr string, err error) {
	results.mu.Lock()
	defer results.mu.Unlock()
	if err == nil {
		results.joined++
		return
	}
	results.errs = append(results.errs, &JoinError{Addr: addr, Err: err})
}

// addPeer is add for a resolved address.
func (results *joinResults) addPeer(to swim.Peer, err error) {
	addr := addressOf(to)
	results.add(addr.String(), err)
}

// unresolved reports whether a DNS lookup has failed.
func (results *joinResults) unresolved() bool {
	_, err := results.result()
	return errors.As(err, new(*net.DNSError))
}

// result returns the number of addresses that were joined, and the errors of
// the others.
func (results *joinResults) result() (int, error) {
	results.mu.Lock()
	defer results.mu.Unlock()
	if len(results.errs) == 0 {
		return results.joined, nil
	}
	return results.joined, joinErrors(slices.Clone(results.errs))
}

// joinErrors are the errors of several addresses. Unlike the result of
// errors.Join, its text has a limited length.
type joinErrors []error

// Error returns the texts of the first errors, one per line.
func (e joinErrors) Error() string {
	texts := make([]string, min(len(e), maxListed))
	for i := range texts {
		texts[i] = e[i].Error()
	}
	return listed(texts, len(e), "\n")
}

// Unwrap returns all errors, for errors.Is and errors.As.
func (e joinErrors) Unwrap() []error { return e }

// maxListed is the maximum number of addresses in one text for users. There may
// be thousands.
const maxListed = 10

// listed joins the first maxListed texts with a separator. total is the number of
// all texts, including those that are missing in the result.
func listed(texts []string, total int, separator string) string {
	list := strings.Join(texts[:min(len(texts), maxListed)], separator)
	if total > maxListed {
		list += fmt.Sprintf("%sand %d more", separator, total-maxListed)
	}
	return list
}

// joinAll resolves and joins all addresses, several at once. It returns early
// when ctx is done or the node shuts down.
func (m *Memberlist) joinAll(ctx context.Context, existing []string) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := &joinResults{}
	background := task.Caller{Group: m.loops}
	err := background.Call(ctx, func() {
		m.unresolved.Store(true) // until all lookups have ended
		var lookups, joins sync.WaitGroup
		slots := make(chan struct{}, joinsAtOnce)
		for _, target := range existing {
			lookups.Go(func() { m.joinTarget(ctx, target, slots, &joins, results) })
		}
		lookups.Wait()
		m.unresolved.Store(results.unresolved())
		joins.Wait()
	})
	if err != nil && !errors.Is(err, task.ErrClosed) {
		results.add(fmt.Sprintf("%d addresses", len(existing)), err)
	}
	return results.result()
}

// joinTarget resolves target, one argument of Join, and joins each of its
// addresses in a new goroutine. It adds these goroutines to tasks, for which
// joinAll waits. slots limits how many addresses are tried at the same time.
func (m *Memberlist) joinTarget(ctx context.Context, target string, slots chan struct{}, tasks *sync.WaitGroup, results *joinResults) {
	var peers []swim.Peer
	err := withSlot(ctx, slots, func() (err error) {
		defer m.logSlowJoin("a host name to join is still being resolved", target)()
		peers, err = m.lookUp(ctx, target)
		return err
	})
	m.notifier.history.RecordJoin(target, err)
	if err != nil {
		results.add(target, err)
		return
	}
	for _, to := range peers {
		tasks.Go(func() {
			addr := to.Addr.String()
			err := withSlot(ctx, slots, func() error {
				defer m.logSlowJoin("an address to join has not answered yet: is it right?", addr)()
				return m.joinPeer(ctx, to)
			})
			m.notifier.history.RecordJoin(addr, err)
			if err == nil {
				m.seeds.Add(target, to.Addr)
			}
			results.addPeer(to, err)
		})
	}
}

// slowJoin is the time after which a log record mentions an address that does
// not answer. Join itself waits much longer.
const slowJoin = 2 * time.Second

// logSlowJoin logs text after slowJoin, unless the returned function is called
// before.
func (m *Memberlist) logSlowJoin(text, addr string) (stop func()) {
	timer := time.AfterFunc(slowJoin, func() { m.notifier.limiter.Event(slog.LevelInfo, text, slog.String("address", addr)) })
	return func() { timer.Stop() }
}

// newResolver returns a resolver for the arguments of Join.
func newResolver(conf *Config, log *slog.Logger) *join.Resolver {
	return &join.Resolver{
		Config: conf.DNSConfigPath, Port: uint16(conf.BindPort),
		System: net.DefaultResolver.LookupNetIP, Log: log,
	}
}

// lookUp returns the addresses for text, one argument of Join, with the expected
// node name. The error is an *AddressError if text does not have the form
// [name/]host[:port].
func (m *Memberlist) lookUp(ctx context.Context, text string) ([]swim.Peer, error) {
	name, addrs, err := m.resolver.Resolve(ctx, text)
	peers := make([]swim.Peer, 0, len(addrs))
	for _, addr := range addrs {
		peers = append(peers, swim.Peer{Name: name, Addr: addr})
	}
	return peers, publicError(err)
}

// joinPeer joins the cluster through the node at one address.
func (m *Memberlist) joinPeer(ctx context.Context, to swim.Peer) error {
	if m.conf.RequireNodeNames && to.Name == "" {
		return ErrNameRequired
	}
	if err := m.streams.Join(ctx, to); err != nil {
		return fmt.Errorf("push/pull: %w", publicError(err))
	}
	return nil
}

// withSlot waits for a free slot, and then runs f. The slot is free again when
// f has returned or joinGrace has passed.
func withSlot(ctx context.Context, slots chan struct{}, f func() error) error {
	select {
	case slots <- struct{}{}:
		release := sync.OnceFunc(func() { <-slots })
		defer release()
		defer time.AfterFunc(joinGrace, release).Stop()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// missingAtOnce is joinsAtOnce for JoinMissing.
const missingAtOnce = 3

// JoinMissing joins the nodes at those addresses that belong to no living
// member, about three at a time. Addresses have the same form as for
// JoinContext. If all belong to members, JoinMissing only resolves host names
// and opens no connection. It is meant to be called repeatedly, as package
// discover does. An address that no member advertises, such as that of a load
// balancer, is joined again every hour.
//
// JoinMissing returns the number of addresses at which no node could be joined,
// and their errors, joined as by errors.Join. Each of these is a *JoinError. A
// host name that cannot be resolved counts as one address.
//
// Unlike JoinContext, it never makes this node a member again after Leave: it
// returns ErrLeft, even if addrs is empty. Other errors are ErrShutdown and the
// error of ctx.
func (m *Memberlist) JoinMissing(ctx context.Context, addrs []string) (missing int, err error) {
	if err := m.checkMember(); err != nil {
		return 0, err
	}
	addrs = join.SplitList(addrs)
	if len(addrs) == 0 {
		return 0, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := &joinResults{}
	background := task.Caller{Group: m.loops} // so that ctx ends the call even if a delegate blocks
	if err := background.Call(ctx, func() { m.joinAllMissing(ctx, addrs, results) }); err != nil {
		results.add(fmt.Sprintf("%d addresses", len(addrs)), publicError(err))
	}
	if err := m.checkMember(); err != nil {
		return 0, err
	}
	_, err = results.result()
	failed, _ := err.(joinErrors)
	return len(failed), err
}

// joinAllMissing resolves addresses and joins the nodes that are not members
// yet, each as soon as its address is known: the lookup of another host name may
// take very long. Then it waits until the events are delivered.
func (m *Memberlist) joinAllMissing(ctx context.Context, addrs []string, results *joinResults) {
	var lookups, joins sync.WaitGroup
	var tried sync.Map // different host names can have the same address
	lookupSlots, slots, alive := make(chan struct{}, joinsAtOnce), make(chan struct{}, missingAtOnce), m.aliveAddrs()
	if len(alive) <= 1 { // JoinMissing has only reached this node itself
		m.seeds.ForgetJoined()
	}
	m.unresolved.Store(true) // until all lookups have ended
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	for _, text := range addrs {
		lookups.Go(func() {
			var peers []swim.Peer
			err := withSlot(ctx, lookupSlots, func() (err error) { peers, err = m.lookUp(ctx, text); return err })
			m.recordMissing(text, err)
			if err != nil {
				results.add(text, err)
			}
			for _, i := range rand.Perm(len(peers)) {
				to := peers[i]
				if _, again := tried.LoadOrStore(to, nil); again || alive[to.Addr] {
					continue
				}
				joins.Go(func() {
					err := withSlot(ctx, slots, func() error { return m.joinMissing(ctx, to) })
					m.recordMissing(to.Addr.String(), err)
					results.addPeer(to, err)
				})
			}
		})
	}
	lookups.Wait()
	m.unresolved.Store(results.unresolved())
	joins.Wait()
	m.flushEvents(ctx)
}

// recordMissing records whether an address could be joined, for Problems and
// Explain. While this node knows other members, a failure is not a problem: the
// addresses may be old.
func (m *Memberlist) recordMissing(addr string, err error) {
	if err == nil || m.alone() {
		m.notifier.history.RecordJoin(addr, err)
	}
}

// checkMember returns ErrShutdown or ErrLeft if this node is no longer a
// member.
func (m *Memberlist) checkMember() error {
	switch {
	case m.isShutdown():
		return ErrShutdown
	case m.hasLeft():
		return ErrLeft
	}
	return nil
}

// joinMissing joins the node at an address, unless it is already a member. The
// push/pull with an earlier address may have added it.
func (m *Memberlist) joinMissing(ctx context.Context, to swim.Peer) error {
	if m.seeds.Joined(to.Addr) || len(m.nonMembers(to)) == 0 {
		return nil
	}
	if m.conf.RequireNodeNames && to.Name == "" {
		return ErrNameRequired
	}
	// Ask the Merge delegate before sending any members to the other node.
	if err := m.streams.Preview(ctx, to); err != nil {
		return publicError(err)
	}
	// Unlike swim.Join, swim.Discovery fails if this node has left.
	m.seeds.SetJoined(to.Addr, true) // before the push/pull, because a departure clears the map
	if err := m.streams.PushPull(ctx, to, swim.Discovery); err != nil {
		m.seeds.SetJoined(to.Addr, false)
		return publicError(err)
	}
	return nil
}

// seedTimeout limits a call of findSeed, in addition to TCPTimeout. The system
// resolver waits 5 s for each name server, and does so for each entry of its
// search list.
const seedTimeout = 30 * time.Second

// newSeeds returns an empty list of seeds.
func (m *Memberlist) newSeeds() *join.Seeds {
	return &join.Seeds{SeedOptions: join.SeedOptions{
		Timeout: m.conf.ReconcileTimeout, FirstPause: 5 * m.conf.ProbeInterval, FindTimeout: seedTimeout + m.conf.TCPTimeout,
		Tasks: m.loops, Members: m.engine.Len, HasLeft: m.hasLeft, Find: m.findSeed,
	}}
}

// findSeed implements join.SeedOptions.Find.
func (m *Memberlist) findSeed(ctx context.Context, text string) (addrs []netip.AddrPort, found bool) {
	peers, err := m.lookUp(ctx, text)
	if err != nil {
		m.log.Debug("a host name that was joined has no address any more", "address", text, "error", err)
		return nil, false
	}
	var tries sync.WaitGroup
	results, slots := &joinResults{}, make(chan struct{}, missingAtOnce)
	for _, with := range m.nonMembers(peers...) {
		tries.Go(func() {
			results.addPeer(with, withSlot(ctx, slots, func() error { return m.reconnect(ctx, with) }))
		})
	}
	tries.Wait()
	for _, p := range peers {
		addrs = append(addrs, p.Addr)
	}
	_, err = results.result()
	return addrs, err == nil
}

// reconnect joins the node at an address of a seed, unless it is a member now.
// Unlike a join, it fails if the node belongs to another cluster.
func (m *Memberlist) reconnect(ctx context.Context, with swim.Peer) error {
	if len(m.nonMembers(with)) == 0 {
		return nil
	}
	if with.Name != "" { // a push/pull does not check the name
		if err := m.streams.PingUnrecorded(ctx, swim.StreamPing{Peer: with, Seq: rand.Uint32()}); err != nil {
			return err
		}
	}
	return m.streams.Reconnect(with)
}

// nonMembers returns the peers whose address belongs neither to a living member
// nor to this node. It reads the member table only once, because there may be
// thousands of both.
func (m *Memberlist) nonMembers(peers ...swim.Peer) []swim.Peer {
	free := make(map[netip.AddrPort]bool, len(peers))
	for _, p := range peers {
		free[p.Addr] = true
	}
	m.engine.View(func(c *swim.Machine) {
		for row := range c.All {
			if row.State <= swim.Suspect || row.Name == m.conf.Name {
				delete(free, unmap(row.Addr))
			}
		}
	})
	return slices.DeleteFunc(slices.Clone(peers), func(p swim.Peer) bool { return !free[p.Addr] })
}
