package join

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/readiness"
)

// answerTime is how long a new node waits for the answers to its first attempt.
const answerTime = time.Second

// The summaries of verdicts that stateAfter returns. Each is a part of a reason.
const (
	justStarted = "just started"
	searching   = "starts a cluster"
	noAnswerYet = "has not answered yet"
	deserted    = "lost all other members"
	unreached   = "none has reached it"
	refused     = "have refused"
	left        = "not a member"
	ready       = "ready"
)

// stateAfter waits, and returns a summary of the verdict.
func stateAfter(j *Joiner, d time.Duration) string {
	time.Sleep(d)
	v, _ := j.Verdict()
	if v.Ready() {
		return ready
	}
	for _, summary := range []string{justStarted, searching, noAnswerYet, deserted, unreached, refused, left} {
		if strings.Contains(v.Reason.Error(), summary) {
			return summary
		}
	}
	return v.Reason.Error()
}

// pollFailing adds a source that always returns err.
func pollFailing(j *Joiner, err error) {
	j.Poll(context.Background(), func(context.Context) ([]string, error) { return nil, err })
}

// pollSlowly adds a source that returns no address after a delay, unless its
// time is over before.
func pollSlowly(j *Joiner, delay time.Duration) {
	j.Poll(context.Background(), func(ctx context.Context) ([]string, error) {
		select {
		case <-time.After(delay):
			return nil, nil
		case <-ctx.Done():
		case <-j.Tasks.Closed():
		}
		return nil, errNoAnswer
	})
}

func TestWhenLoneNodeIsFirst(t *testing.T) {
	for _, test := range []struct {
		name   string
		begin  func(*Joiner, *fakeNode)
		before string
		after  time.Duration
	}{
		{"no seeds", func(*Joiner, *fakeNode) {}, searching, readiness.FirstAfter},
		{"silent seed", func(j *Joiner, n *fakeNode) { n.answerJoin(j, errNoAnswer, "some") }, searching, readiness.FirstAfter},
		{"unknown host", func(j *Joiner, n *fakeNode) { n.answerJoin(j, nil, "unknown") }, searching, readiness.FirstInDoubt},
		{"DNS lists only other hosts", func(j *Joiner, n *fakeNode) {
			n.set(func() { n.status.NeedsState = true })
			n.answerJoin(j, errNoAnswer, "some")
		}, searching, readiness.FirstInDoubt},
		{"DNS lists this node, too", func(j *Joiner, n *fakeNode) {
			n.set(func() { n.status.NeedsState, n.status.Self = true, seedAt })
			n.answerJoin(j, errNoAnswer, "some", "some:10")
		}, searching, readiness.FirstAfter},
		{"source fails", func(j *Joiner, _ *fakeNode) { pollFailing(j, errNoAnswer) }, searching, readiness.FirstAfter},
		{"lookup of the source fails", func(j *Joiner, _ *fakeNode) { pollFailing(j, &net.DNSError{}) }, searching, readiness.FirstInDoubt},
		{"lost members", func(j *Joiner, n *fakeNode) { n.change(j, func() { n.status.HadMembers = true }) }, deserted, readiness.FirstInDoubt},
		{"source hangs", func(j *Joiner, _ *fakeNode) { pollSlowly(j, time.Hour) }, noAnswerYet, lookupTimeout},
		{"source ignores its context", func(j *Joiner, _ *fakeNode) {
			j.Poll(context.Background(), func(context.Context) ([]string, error) {
				<-j.Tasks.Closed()
				return nil, errNoAnswer
			})
		}, noAnswerYet, sourceTimeout},
		{"slow source without seeds", func(j *Joiner, _ *fakeNode) { pollSlowly(j, 20*time.Second) }, noAnswerYet, 20 * time.Second},
		{"a message", func(_ *Joiner, n *fakeNode) {
			time.AfterFunc(5*time.Second, func() { n.set(func() { n.status.Received = time.Now() }) })
		}, searching, 5*time.Second + readiness.FirstAfter},
	} {
		withJoiner(t, func(j *Joiner, n *fakeNode) {
			test.begin(j, n)
			before := stateAfter(j, test.after-1)
			synctest.Sleep(time.Nanosecond) // for a source that answers now
			if after := stateAfter(j, 0); before != test.before || after != ready {
				t.Errorf("%s: %q before %v, and then %q", test.name, before, test.after, after)
			}
		})
	}
}

// Nobody reads the verdict before the refusal.
func TestReadyNodeStaysReadyUntilItLeaves(t *testing.T) {
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		time.Sleep(30 * time.Second)
		n.answerJoin(j, errRefusing, "some")
		if got := stateAfter(j, 0); got != ready {
			t.Errorf("%q after a refusal", got)
		}
		n.change(j, func() { n.status.Left = true })
		j.Reached()
		if got := stateAfter(j, 0); got != left {
			t.Errorf("%q after Leave", got)
		}
		n.change(j, func() { n.status.Left, n.members[seedAt] = false, true })
		if got := stateAfter(j, time.Hour); got != unreached {
			t.Errorf("%q after the next Join", got)
		}
		j.Reached()
		if got := stateAfter(j, 0); got != ready {
			t.Errorf("%q after a ping", got)
		}
	})
}

// Another new node with a wrong key may join this one first.
func TestPingBeforeFirstAttempt(t *testing.T) {
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		n.change(j, func() { n.members[otherAt] = true })
		j.Reached()
		time.Sleep(answerTime / 2)
		n.answerJoin(j, errRefusing, "some", "some:10")
		if got := stateAfter(j, 0); got != refused {
			t.Errorf("%q", got)
		}
	})
}

// The time that a source takes is not missing from the time for the answers.
func TestFirstAttemptAfterSlowSource(t *testing.T) {
	const sourceTime = answerTime * 3 / 4
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		n.change(j, func() { n.members[otherAt] = true })
		j.Reached()
		j.Poll(context.Background(), func(context.Context) ([]string, error) {
			time.Sleep(sourceTime)
			return []string{"hangs"}, nil
		})
		if before, after := stateAfter(j, sourceTime+answerTime-1), stateAfter(j, 1); before != justStarted || after != ready {
			t.Errorf("%q while the answers are awaited, and then %q", before, after)
		}
	})
}

// Two addresses refuse the only Join of a node.
func TestHowLongRefusalsCount(t *testing.T) {
	hosts, ips := []string{"some", "some:10"}, []string{"10.0.0.7", "10.0.0.7:10"}
	nothing := func(*Joiner, *fakeNode) {}
	for _, test := range []struct {
		name         string
		seeds        []string
		hasMember    bool
		then         func(*Joiner, *fakeNode)
		soon, always bool // whether the node is refused at once, and after minutes and hours
	}{
		{"nothing changes", hosts, true, nothing, true, true},
		{"IP addresses of a lone node", ips, false, nothing, true, true},
		{"IP addresses of a member", ips, true, nothing, true, false},
		{"IP addresses that are polled", ips, true, func(j *Joiner, _ *fakeNode) { poll(j, ips...) }, true, true},
		{"the source has other addresses", ips, false, func(j *Joiner, _ *fakeNode) { poll(j) }, true, false},
		{"joined", hosts, false, func(j *Joiner, n *fakeNode) { n.answerJoin(j, nil, hosts...) }, false, false},
		{"Join of another address", hosts, false, func(j *Joiner, n *fakeNode) { n.answerJoin(j, errRefusing, "unknown") }, true, true},
		{"the nodes are gone", hosts, false, func(_ *Joiner, n *fakeNode) { n.set(func() { n.answer = errNoAnswer }) }, true, false},
		{"only a join is refused", hosts, false, func(_ *Joiner, n *fakeNode) { n.set(func() { n.answer = nil }) }, true, true},
		{"the DNS answer was outdated", hosts, false, func(_ *Joiner, n *fakeNode) {
			n.set(func() { n.host = netip.MustParseAddr("10.0.0.99") })
		}, true, false},
	} {
		withJoiner(t, func(j *Joiner, n *fakeNode) {
			if test.hasMember {
				n.change(j, func() { n.members[otherAt] = true })
				j.Reached()
			}
			n.answerJoin(j, errRefusing, test.seeds...)
			time.Sleep(time.Second)
			test.then(j, n)
			v, _ := j.Verdict()
			if soon := errors.Is(v.Reason, readiness.ErrRefused) && errors.Is(v.Reason, errRefusing); soon != test.soon {
				t.Errorf("%s: at first: %v", test.name, v.Reason)
			}
			for _, d := range []time.Duration{2 * time.Minute, 2 * time.Hour} {
				if got := stateAfter(j, d); (got == refused) != test.always {
					t.Errorf("%s: %q after %v", test.name, got, d)
				}
			}
		})
	}
}

// A Join that has failed must not succeed later behind the back of the user.
func TestRefusalsAreVerifiedWithoutJoin(t *testing.T) {
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		n.answerJoin(j, errRefusing, "some")
		n.joinsDuring(0)
		joins := n.joinsDuring(time.Hour)
		if len(joins) == 0 || len(joins) > 15 {
			t.Errorf("%d attempts in an hour", len(joins))
		}
		for _, join := range joins {
			if join.mode != Verify {
				t.Fatalf("an attempt in mode %d", join.mode)
			}
		}
	})
}

func TestSearchSumsUpAllSources(t *testing.T) {
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		n.set(func() { n.host = self.Addr() })
		search := func() Search {
			time.Sleep(time.Millisecond)
			v, _ := j.Verdict()
			return v.Search
		}
		poll(j, self.String())
		if s := search(); !s.Done || !s.OnlySelf || !s.Usable {
			t.Errorf("only the own address: %+v", s)
		}
		byName := j.Poll(context.Background(), func(context.Context) ([]string, error) { return []string{"some"}, nil })
		if s := search(); !s.Done || s.OnlySelf {
			t.Errorf("DNS lists only the own address: %+v", s)
		}
		byName.Remove()
		polling := j.Poll(context.Background(), func(ctx context.Context) ([]string, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		if s := search(); s.Done || s.OnlySelf {
			t.Errorf("a second source has not answered: %+v", s)
		}
		polling.Remove()
		poll(j, "not valid")
		if s := search(); !s.Done || s.OnlySelf || len(s.Invalid) != 1 || s.Err == nil {
			t.Errorf("a second source has an invalid address: %+v", s)
		}
	})
}
