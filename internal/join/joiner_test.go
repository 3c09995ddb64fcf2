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

	"github.com/memberlist/memberlist/internal/task"
)

var (
	self   = netip.MustParseAddrPort("10.0.0.1:9")
	seedAt = netip.MustParseAddrPort("10.0.0.7:9") // the address of the host "some"

	errRefusing = errors.New("refusing")
	errNoAnswer = errors.New("no answer")
)

// fakeNode is a Node whose push/pulls add the member at the address.
type fakeNode struct {
	mu       sync.Mutex
	members  map[netip.AddrPort]bool
	more     int // number of further members
	lostHalf bool
	left     error
	answer   error // of all push/pulls
	scans    int   // number of calls of Addresses
	joins    []pushPull
}

// pushPull is a call of Node.PushPull.
type pushPull struct {
	mode Mode
	with Peer
}

// withJoiner runs f in virtual time. The host "some" has the address of seedAt,
// and the lookup of "hangs" does not end.
func withJoiner(t *testing.T, f func(j *Joiner, n *fakeNode)) {
	synctest.Test(t, func(*testing.T) {
		n, tasks := &fakeNode{members: map[netip.AddrPort]bool{self: true}}, task.NewGroup()
		defer tasks.Close()
		system := func(ctx context.Context, _, host string) ([]netip.Addr, error) {
			if host == "some" {
				return []netip.Addr{seedAt.Addr()}, nil
			}
			if host == "hangs" {
				<-ctx.Done()
			}
			return nil, &net.DNSError{Name: host, IsNotFound: true}
		}
		f(NewJoiner(Options{
			Node: n, Resolver: &Resolver{Port: 9, System: system, Log: slog.Default()}, Tasks: tasks,
			Slow: func(string, string) {}, LostTimeout: time.Hour, JoinTimeout: 10 * time.Second,
		}), n)
	})
}

func (n *fakeNode) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

func (n *fakeNode) PushPull(_ context.Context, mode Mode, with Peer) (refused bool, err error) {
	n.set(func() {
		n.joins = append(n.joins, pushPull{mode, with})
		if err = n.answer; err == nil {
			n.members[with.Addr] = true
		}
	})
	return err == errRefusing, err
}

func (n *fakeNode) Addresses() (addrs map[netip.AddrPort]bool) {
	n.set(func() { addrs, n.scans = maps.Clone(n.members), n.scans+1 })
	return addrs
}

func (n *fakeNode) Count() (living int, lostHalf bool, err error) {
	n.set(func() { living, lostHalf, err = len(n.members)+n.more, n.lostHalf, n.left })
	return living, lostHalf, err
}

func (*fakeNode) Record(Mode, string, error) {}

// lose removes the member at seedAt. No node answers afterwards.
func (n *fakeNode) lose(j *Joiner, left bool) {
	n.set(func() { delete(n.members, seedAt); n.answer, n.joins = errNoAnswer, nil })
	j.Departed(seedAt, left)
}

// joinsDuring waits, and returns the push/pulls since its previous call.
func (n *fakeNode) joinsDuring(d time.Duration) (joins []pushPull) {
	time.Sleep(d)
	n.set(func() { joins, n.joins = n.joins, nil })
	return joins
}

func TestMissingReadsTheMembersOnce(t *testing.T) {
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		n.answer = errNoAnswer
		var texts []string
		for i := range 200 {
			addr := netip.AddrPortFrom(seedAt.Addr(), uint16(100+i))
			if texts = append(texts, addr.String()); i%2 == 0 {
				n.members[addr] = true
			}
		}
		if r := j.Attempt(context.Background(), Missing, texts); len(r.Failures) != 100 || len(n.joins) != 100 || n.scans != 1 {
			t.Errorf("%d failures, %d push/pulls and %d scans of the table, want 100, 100 and 1", len(r.Failures), len(n.joins), n.scans)
		}
	})
}

func TestWhichSeedsAreRetried(t *testing.T) {
	const none = All
	for _, test := range []struct {
		seed           string
		left, lostHalf bool
		want           Mode
	}{
		{"some", false, false, Reconnect},
		{"some", true, false, Reconnect},
		{"some", false, true, Follow},
		{"n/10.0.0.7", false, false, Reconnect},
		{"n/some", true, false, none},
		{"10.0.0.7", false, false, none},
		{"10.0.0.7", false, true, Follow},
	} {
		withJoiner(t, func(j *Joiner, n *fakeNode) {
			j.Attempt(context.Background(), All, []string{test.seed})
			n.set(func() { n.lostHalf = test.lostHalf })
			n.lose(j, test.left)
			got := none
			if joins := n.joinsDuring(2 * time.Second); len(joins) > 0 {
				got = joins[0].mode
			}
			if got != test.want {
				t.Errorf("%+v: retried in mode %d", test, got)
			}
		})
	}
}

// A seed that was down during a successful Join is followed, too. The addresses
// of a Join that has failed are not.
func TestSeedsOfJoin(t *testing.T) {
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		n.answer = errNoAnswer
		j.Attempt(context.Background(), All, []string{"10.0.0.8"})
		n.answer = nil
		j.Attempt(context.Background(), All, []string{"some", "unknown", "not valid"})
		if got := j.seeds.all(); !slices.Equal(got, []string{"some", "unknown"}) {
			t.Errorf("the seeds are %q", got)
		}
		for i := range 3 * maxSeeds {
			j.Attempt(context.Background(), All, []string{fmt.Sprint("some:", i+1), fmt.Sprint("unknown:", i+1)})
		}
		if got := j.seeds.all(); len(got) != maxSeeds || got[maxSeeds-1] != fmt.Sprint("some:", 3*maxSeeds) {
			t.Errorf("the seeds are %q", got)
		}
	})
}

func TestRetriesOfLostSeedEnd(t *testing.T) {
	for name, end := range map[string]func(*fakeNode){
		"found":   func(n *fakeNode) { n.set(func() { n.answer = nil }) },
		"left":    func(n *fakeNode) { n.set(func() { n.left = errors.New("left") }) },
		"timeout": func(*fakeNode) { time.Sleep(time.Hour) },
	} {
		withJoiner(t, func(j *Joiner, n *fakeNode) {
			j.Attempt(context.Background(), All, []string{"some"})
			n.lose(j, false)
			if got := len(n.joinsDuring(10 * time.Minute)); got < 15 || got > 25 {
				t.Errorf("%s: %d retries in 10 minutes", name, got)
			}
			end(n)
			n.joinsDuring(time.Minute)
			n.set(func() { delete(n.members, seedAt) }) // so that a retry would show
			if got := len(n.joinsDuring(time.Hour)); got > 0 {
				t.Errorf("%s: %d further retries", name, got)
			}
		})
	}
}

func TestHangingSeedDelaysNoOther(t *testing.T) {
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		j.Attempt(ctx, All, []string{"hangs", "some"})
		n.set(func() { n.lostHalf = true })
		n.lose(j, false)
		if got := len(n.joinsDuring(10 * time.Minute)); got < 5 {
			t.Errorf("%d retries in 10 minutes", got)
		}
	})
}

func TestHowLongRefusalsCount(t *testing.T) {
	for _, test := range []struct {
		name         string
		mode         Mode // of the attempt after the refusal
		text         string
		answer       error
		soon, always bool // whether the refusal counts after this attempt, and after a day
	}{
		{"repeated", All, "some", errRefusing, true, true},
		{"joined", All, "some", nil, false, false},
		{"gone", All, "some", errNoAnswer, true, false},
		{"Join of another address", All, "10.0.0.8", errNoAnswer, true, true},
		{"no seed any more", Missing, "10.0.0.8", errNoAnswer, true, false},
	} {
		withJoiner(t, func(j *Joiner, n *fakeNode) {
			n.answer = errRefusing
			j.Attempt(context.Background(), All, []string{"some"})
			time.Sleep(time.Second)
			n.answer = test.answer
			j.Attempt(context.Background(), test.mode, []string{test.text})
			soon := errors.Is(j.Evidence().Refusal, errRefusing)
			time.Sleep(24 * time.Hour)
			if always := j.Evidence().Refusals > 0; soon != test.soon || always != test.always {
				t.Errorf("%s: counts at first: %t, after a day: %t", test.name, soon, always)
			}
		})
	}
}
