package join

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/readiness"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/util/task"
)

var (
	self    = netip.MustParseAddrPort("10.0.0.1:9")
	otherAt = netip.MustParseAddrPort("10.0.0.2:9") // of a member that is no seed
	seedAt  = netip.MustParseAddrPort("10.0.0.7:9") // the address of the host "some"

	errRefusing = errors.New("refusing")
	errNoAnswer = errors.New("no answer")
)

// fakeNode is a Node whose push/pulls add the member at the address. The host
// "some" exists, and the lookup of "hangs" does not end.
type fakeNode struct {
	mu       sync.Mutex
	status   Status // except for Living
	members  map[netip.AddrPort]bool
	more     int        // number of further members
	host     netip.Addr // of "some"
	answer   error      // of all push/pulls with the IP address of seedAt; no other answers
	forwards bool       // they add the member at otherAt instead
	scans    int        // number of calls of Addresses
	lookups  int
	joins    []pushPull
	records  []string // the calls of Record
}

// pushPull is a call of Node.PushPull.
type pushPull struct {
	mode Mode
	with Peer
}

// withJoiner runs f in virtual time, with a Joiner whose loop runs.
func withJoiner(t *testing.T, f func(j *Joiner, n *fakeNode)) {
	withOptions(t, func(*Options) {}, f)
}

// withOptions is withJoiner with other options.
func withOptions(t *testing.T, change func(*Options), f func(j *Joiner, n *fakeNode)) {
	synctest.Test(t, func(*testing.T) {
		n := &fakeNode{
			status:  Status{Self: self, Since: time.Now(), Received: time.Now()},
			members: map[netip.AddrPort]bool{self: true}, host: seedAt.Addr(),
		}
		log := slog.New(slog.DiscardHandler)
		o := Options{
			Node: n, Holders: loneHolders{}, Resolver: &Resolver{Port: 9, System: n.lookUp, Log: log}, Tasks: task.NewGroup(),
			Log: log, Slow: func(string, string) {}, AwaitEvents: func(context.Context) {}, ErrorOf: firstError, Rand: longtest.Rand(t),
			LostTimeout: time.Hour, JoinTimeout: 10 * time.Second, ProbeInterval: time.Second, Moved: func(netip.Addr) int64 { return 0 },
		}
		change(&o)
		defer o.Tasks.Close()
		j := NewJoiner(o)
		j.MembersChanged()
		o.Tasks.Go(j.Run)
		f(j, n)
	})
}

// loneHolders are the Holders of a node without members. No seed answers a question.
type loneHolders struct{ Holders }

func (loneHolders) Members() []Peer { return nil }

func (loneHolders) Ask(context.Context, Peer) (readiness.Answer, error) {
	return readiness.Answer{}, errNoAnswer
}

// firstError implements Options.ErrorOf.
func firstError(failures []Failure) error {
	if len(failures) == 0 {
		return nil
	}
	return failures[0].Err
}

func (n *fakeNode) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

// change is set for a change of which j is told.
func (n *fakeNode) change(j *Joiner, change func()) {
	n.set(change)
	j.MembersChanged()
}

func (n *fakeNode) lookUp(ctx context.Context, _, host string) (addrs []netip.Addr, err error) {
	n.set(func() {
		n.lookups++
		addrs = []netip.Addr{n.host}
	})
	switch host {
	case "some":
		return addrs, nil
	case "hangs":
		<-ctx.Done()
	}
	return nil, &net.DNSError{Name: host, IsNotFound: true}
}

func (n *fakeNode) PushPull(_ context.Context, mode Mode, with Peer) (refused bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.joins = append(n.joins, pushPull{mode, with})
	switch {
	case with.Addr.Addr() != seedAt.Addr():
		return false, errNoAnswer
	case n.answer != nil || mode == Verify:
	case n.forwards:
		n.members[otherAt] = true
	default:
		n.members[with.Addr] = true
	}
	return n.answer == errRefusing, n.answer
}

func (n *fakeNode) Addresses() (addrs map[netip.AddrPort]bool) {
	n.set(func() { addrs, n.scans = maps.Clone(n.members), n.scans+1 })
	return addrs
}

func (n *fakeNode) Status() (s Status) {
	n.set(func() {
		s = n.status
		s.Living = len(n.members) + n.more
	})
	return s
}

func (n *fakeNode) Record(_ Mode, addr string, err error) {
	n.set(func() { n.records = append(n.records, fmt.Sprint(addr, " ", err)) })
}

// answerJoin makes an attempt in mode All. This push/pull and later ones end with
// answer.
func (n *fakeNode) answerJoin(j *Joiner, answer error, texts ...string) {
	n.set(func() { n.answer = answer })
	j.Attempt(context.Background(), j.Node, All, texts)
}

// lose removes the member at seedAt. No node answers afterwards.
func (n *fakeNode) lose(j *Joiner, left bool) {
	n.set(func() {
		delete(n.members, seedAt)
		n.answer, n.joins = errNoAnswer, nil
	})
	j.Departed(seedAt, left)
	j.MembersChanged()
}

// joinsDuring waits, and returns the push/pulls since its previous call.
func (n *fakeNode) joinsDuring(d time.Duration) (joins []pushPull) {
	time.Sleep(d)
	n.set(func() { joins, n.joins = n.joins, nil })
	return joins
}

func TestMissingReadsTheMembersOnce(t *testing.T) {
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		n.set(func() { n.answer = errNoAnswer })
		var texts []string
		for i := range 200 {
			addr := netip.AddrPortFrom(seedAt.Addr(), uint16(100+i))
			if texts = append(texts, addr.String()); i%2 == 0 {
				n.set(func() { n.members[addr] = true })
			}
		}
		if r := j.Attempt(context.Background(), j.Node, Missing, texts); len(r.Failures) != 100 || len(n.joins) != 100 || n.scans != 1 {
			t.Errorf("%d failures, %d push/pulls and %d scans of the table, want 100, 100 and 1", len(r.Failures), len(n.joins), n.scans)
		}
	})
}

// A recorded success ends the problem of its address.
func TestLookupIsNotRecordedAsJoin(t *testing.T) {
	for seed, want := range map[string][]string{
		"10.0.0.7:9": {"10.0.0.7:9 no answer"},
		"some":       {"some <nil>", "10.0.0.7:9 no answer"},
	} {
		withJoiner(t, func(j *Joiner, n *fakeNode) {
			if n.answerJoin(j, errNoAnswer, seed); !slices.Equal(n.records, want) {
				t.Errorf("the records of the seed %s are %q, want %q", seed, n.records, want)
			}
		})
	}
}
