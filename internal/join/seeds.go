package join

// Seeds are the arguments of a Join that has succeeded. Failed members are
// pinged by package swim, but only a process with the same name and address
// answers. So a node tries its seeds again in two cases:
//
//   - At least half of its members have failed. They may all have been replaced
//     while this node was cut off. It joins whoever runs at its seeds, as its
//     user has asked.
//   - A seed is lost: the member at one of its addresses has failed or left. A
//     recreated container keeps its host name, but may have another address and
//     node name, and may know no address to join. The node reconnects to it,
//     unless it belongs to another cluster.

import (
	"context"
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
)

// remember stores the arguments of a Join. reached has the addresses at which
// they were joined.
func (j *Joiner) remember(texts []string, reached map[string][]netip.AddrPort) {
	if j.LostTimeout <= 0 {
		return
	}
	for _, text := range texts {
		j.seeds.add(text, reached[text])
	}
	j.following.Do(func() { j.Tasks.Go(j.followSeeds) })
}

// followSeeds retries the seeds after each departure, until the node shuts down.
func (j *Joiner) followSeeds() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	background := task.Caller{Group: j.Tasks} // its calls return when the node shuts down
	for {
		select {
		case <-j.departed:
			_ = background.Call(ctx, func() { j.retryWhileDue(ctx) })
		case <-j.Tasks.Closed():
			return
		}
	}
}

// retryWhileDue retries the seeds until none is due, or this node has left.
func (j *Joiner) retryWhileDue(ctx context.Context) {
	pace := backoff{members: func() (int, error) {
		living, _, err := j.Node.Count()
		return living, err
	}}
	const complete = false
	for due := true; due; {
		due = pace.wait(ctx, complete) == nil && j.retrySeeds(ctx)
	}
}

// retrySeeds makes an attempt with the seeds that are due. It returns false if
// there are none.
func (j *Joiner) retrySeeds(ctx context.Context) bool {
	mode, texts := Reconnect, j.seeds.lostSince(time.Now().Add(-j.LostTimeout))
	if _, lostHalf, _ := j.Node.Count(); lostHalf {
		mode, texts = Follow, j.seeds.all()
	}
	if len(texts) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout+j.JoinTimeout)
	defer cancel()
	begun := time.Now()
	a := j.attempt(ctx, mode, texts)
	a.mu.Lock()
	defer a.mu.Unlock()
	for text, addrs := range a.reached {
		j.seeds.update(text, addrs)
		if !a.failed[text] {
			j.seeds.markFound(text, begun)
		}
	}
	return true
}

// seeds is a list of seeds, oldest first. The zero value is empty.
type seeds struct {
	mu   sync.Mutex // no other lock is acquired while it is held
	list []*seed
}

// seed is one argument of Join.
type seed struct {
	text   string           // [name/]host[:port]
	named  bool             // text has a node name
	onlyIP bool             // text has neither a node name nor a host name
	addrs  []netip.AddrPort // where it was reached, oldest first
	lost   time.Time        // when a member at one of addrs departed; zero if the seed is not lost
}

// add stores a valid text with the addresses at which it was joined. Without
// addresses, it takes the place of no other seed.
func (l *seeds) add(text string, addrs []netip.AddrPort) {
	t, err := ParseTarget(text, 0)
	if err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.find(text)
	if s == nil {
		if len(addrs) == 0 && len(l.list) == maxSeeds {
			return
		}
		_, notIP := netip.ParseAddr(t.Host)
		s = &seed{text: text, named: t.Name != "", onlyIP: t.Name == "" && notIP == nil}
	}
	s.addAddrs(addrs)
	l.list = append(slices.DeleteFunc(l.list, func(other *seed) bool { return other == s }), s)
	l.list = l.list[max(0, len(l.list)-maxSeeds):]
}

// update replaces the addresses of a seed.
func (l *seeds) update(text string, addrs []netip.AddrPort) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.find(text); s != nil {
		s.addrs = nil
		s.addAddrs(addrs)
	}
}

// addAddrs adds addresses up to maxAddrs.
func (s *seed) addAddrs(addrs []netip.AddrPort) {
	for _, addr := range addrs {
		if len(s.addrs) < maxAddrs && !slices.Contains(s.addrs, addr) {
			s.addrs = append(s.addrs, addr)
		}
	}
}

// find returns the seed with the given text, or nil. The lock must be held.
func (l *seeds) find(text string) *seed {
	for _, s := range l.list {
		if s.text == text {
			return s
		}
	}
	return nil
}

// markLost marks the seeds at the address of a member that has failed or left.
// Without a label, an IP address alone is never lost, because it may go to any
// other host. A seed with a node name is not lost if that node has left.
func (l *seeds) markLost(addr netip.AddrPort, left, labeled bool, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.list {
		if (labeled || !s.onlyIP) && !(left && s.named) && slices.Contains(s.addrs, addr) {
			s.lost = now
		}
	}
}

// markFound records that all addresses of a seed belonged to members in an
// attempt. The seed stays lost if one has departed since the attempt began.
func (l *seeds) markFound(text string, begun time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.find(text); s != nil && s.lost.Before(begun) {
		s.lost = time.Time{}
	}
}

// lostSince returns the seeds that were lost after a time and not found since.
func (l *seeds) lostSince(t time.Time) []string {
	return l.texts(func(s *seed) bool { return !s.lost.IsZero() && s.lost.After(t) })
}

// all returns all seeds.
func (l *seeds) all() []string { return l.texts(func(*seed) bool { return true }) }

// texts returns the texts of the seeds for which wanted returns true.
func (l *seeds) texts(wanted func(*seed) bool) (texts []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.list {
		if wanted(s) {
			texts = append(texts, s.text)
		}
	}
	return texts
}
