package join

// This file remembers the addresses with which a node has joined its
// cluster, and decides when to try them again: a recreated container keeps its
// host name, but may have another address and node name. The new node may not
// know an address to join, so the others must find it.

import (
	"context"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/task"
)

const (
	// maxSeeds is the maximum number of stored seeds. The oldest is removed
	// first.
	maxSeeds = 64
	// maxAddrs is the maximum number of stored addresses per seed.
	maxAddrs = 64

	// firstPause is the time until a lost seed is retried, unless
	// SeedOptions.FirstPause is shorter. The pause doubles with each retry, up to
	// maxPause.
	firstPause = 5 * time.Second
	maxPause   = 30 * time.Second
	// In a cluster of more than fullRateMembers members, each member waits
	// longer, in proportion to the size of the cluster. So the number of
	// retries by all members together does not grow.
	fullRateMembers = 20

	// rejoinAfter is how long Seeds.Joined reports an address. Behind a load
	// balancer, another cluster may answer next time.
	rejoinAfter = time.Hour
)

// SeedOptions are the settings of a Seeds and what it needs from the node.
type SeedOptions struct {
	Timeout    time.Duration // for how long a lost seed is retried; 0: not at all
	FirstPause time.Duration // 0: firstPause
	Tasks      *task.Group   // runs the retries
	Members    func() int    // the size of the cluster
	HasLeft    func() bool   // whether this node has left the cluster

	FindTimeout time.Duration // maximum time of one call of Find
	// Find resolves a seed and joins the nodes at those addresses that belong to
	// no living member. It returns all addresses, and whether all of them belong
	// to members now.
	Find func(ctx context.Context, text string) (addrs []netip.AddrPort, found bool)
}

// Seeds has the arguments with which Join has succeeded. A seed is lost when a
// member at one of its addresses has failed or left. It is then retried until
// SeedOptions.Find has found it. A Seeds is safe for concurrent use.
type Seeds struct {
	SeedOptions
	inProgress sync.Mutex // held by retry

	mu       sync.Mutex // while it is held, only the lock of Tasks is acquired
	seeds    []seed
	retrying bool // retryLost is running
	// joined has the addresses of SetJoined since a member has last failed or
	// left, with the time.
	joined map[netip.AddrPort]time.Time
}

// seed is one argument with which Join has succeeded.
type seed struct {
	text  string           // [name/]host[:port]
	named bool             // text contains a node name
	addrs []netip.AddrPort // the addresses at which it was joined
	lost  time.Time        // when a member at one of the addresses failed or left; zero if the seed is not lost
}

// Add stores text, an argument of Join, with the address at which a node was
// joined. It does not store an IP address without a node name, which may later
// belong to another cluster.
func (l *Seeds) Add(text string, at netip.AddrPort) {
	t, err := ParseTarget(text, 0)
	if err != nil {
		return
	}
	if _, err := netip.ParseAddr(t.Host); err == nil && t.Name == "" {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s := seed{text: text, named: t.Name != ""}
	if i := l.find(text); i >= 0 { // move it to the end of the list
		s = l.seeds[i]
		l.seeds = slices.Delete(l.seeds, i, i+1)
	}
	if !slices.Contains(s.addrs, at) && len(s.addrs) < maxAddrs {
		s.addrs = append(s.addrs, at)
	}
	l.seeds = append(l.seeds, s)
	l.seeds = l.seeds[max(0, len(l.seeds)-maxSeeds):]
}

// find returns the index of the seed with the given text, or -1. The lock must
// be held.
func (l *Seeds) find(text string) int {
	return slices.IndexFunc(l.seeds, func(s seed) bool { return s.text == text })
}

// RetryAll retries all seeds once, in the background.
func (l *Seeds) RetryAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	texts := make([]string, 0, len(l.seeds))
	for _, s := range l.seeds {
		texts = append(texts, s.text)
	}
	l.Tasks.Go(func() { l.retry(texts) })
}

// MemberGone marks the seeds at addr as lost, because the member there has left
// or failed. A seed with a node name is not lost when the node leaves, because a
// retry would accept no node with another name.
func (l *Seeds) MemberGone(addr netip.AddrPort, left bool) {
	l.ForgetJoined()
	if l.Timeout <= 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.seeds {
		if s := &l.seeds[i]; slices.Contains(s.addrs, addr) && !(left && s.named) {
			s.lost = time.Now()
			if !l.retrying {
				l.retrying = l.Tasks.Go(l.retryLost)
			}
		}
	}
}

// SetJoined records whether a node was joined at an address that no member may
// advertise, such as that of a load balancer.
func (l *Seeds) SetJoined(addr netip.AddrPort, joined bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.joined, func(other netip.AddrPort, at time.Time) bool {
		return other == addr || time.Since(at) >= rejoinAfter
	})
	if !joined {
		return
	}
	if l.joined == nil {
		l.joined = make(map[netip.AddrPort]time.Time)
	}
	l.joined[addr] = time.Now()
}

// Joined reports whether the address belongs to a member because of SetJoined.
func (l *Seeds) Joined(addr netip.AddrPort) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, ok := l.joined[addr]
	return ok && time.Since(at) < rejoinAfter
}

// ForgetJoined removes the addresses of SetJoined.
func (l *Seeds) ForgetJoined() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.joined = nil
}

// retryLost retries lost seeds until none is left.
func (l *Seeds) retryLost() {
	pause := firstPause
	if l.FirstPause > 0 {
		pause = min(pause, l.FirstPause)
	}
	for ; ; pause = min(2*pause, maxPause) {
		members := time.Duration(max(fullRateMembers, l.Members()))
		wait := time.NewTimer((pause/2 + rand.N(pause)) * members / fullRateMembers)
		select {
		case <-wait.C:
		case <-l.Tasks.Closed():
			wait.Stop()
			return
		}
		lost := l.lost(l.HasLeft())
		if len(lost) == 0 {
			return
		}
		l.retry(lost)
	}
}

// lost returns the lost seeds. Those that were lost before SeedOptions.Timeout are
// given up, and all of them if this node has left. If there are none, retryLost
// must end.
func (l *Seeds) lost(hasLeft bool) (texts []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.seeds {
		s := &l.seeds[i]
		if hasLeft || time.Since(s.lost) >= l.Timeout {
			s.lost = time.Time{}
		}
		if !s.lost.IsZero() {
			texts = append(texts, s.text)
		}
	}
	l.retrying = len(texts) > 0
	return texts
}

// retry retries several seeds, unless another call of retry is in progress.
func (l *Seeds) retry(texts []string) {
	if !l.inProgress.TryLock() {
		return
	}
	defer l.inProgress.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), l.FindTimeout)
	defer cancel()
	if !l.Tasks.Go(func() { // cancels ctx when the node shuts down
		select {
		case <-l.Tasks.Closed():
			cancel()
		case <-ctx.Done():
		}
	}) {
		return
	}
	var retries sync.WaitGroup
	for _, text := range texts {
		retries.Go(func() {
			if addrs, found := l.Find(ctx, text); found {
				l.markFound(text, addrs)
			}
		})
	}
	retries.Wait()
}

// markFound records that a seed is not lost. addrs are its current addresses.
func (l *Seeds) markFound(text string, addrs []netip.AddrPort) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := l.find(text); i >= 0 {
		l.seeds[i].addrs = slices.Clone(addrs[:min(len(addrs), maxAddrs)])
		l.seeds[i].lost = time.Time{}
	}
}
