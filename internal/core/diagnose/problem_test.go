package diagnose

import (
	"errors"
	"fmt"
	"log"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/logging"
)

var errWrongKey = &wire.Error{Layer: wire.LayerSeal, Reason: "no key"}

// lonely returns a node that knows no other member.
func lonely() *Node {
	return &Node{
		Self:          swim.Member{Identity: &swim.Identity{Name: "a"}, Since: time.Now()},
		ProbeInterval: time.Second, IsMember: func(netip.AddrPort) bool { return false },
	}
}

// summary returns the severities and codes of problems.
func summary(problems []Problem) string {
	var all []string
	for _, p := range problems {
		all = append(all, fmt.Sprint(p.Severity, " ", p.Code))
	}
	return strings.Join(all, ", ")
}

func hostNumber(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 1)
}

func TestRefusalCodes(t *testing.T) {
	for _, tc := range []struct {
		err        error
		want, text string
	}{
		{errWrongKey, "warning wrong_key", "a wrong encryption key"},
		{wire.ErrNotSealed, "warning sender_has_no_key", "This node requires encryption"},
		{wire.ErrNotSealed, "warning sender_has_no_key", "or is no node"},
		{wire.ErrSealTooLarge, "info bad_message", "too large"},
		{wire.ErrNoKeys, "warning node_has_no_key", "this node has no encryption key"},
		{wire.ForeignLabel("test\n"), "warning wrong_label", `have the label "test\n"`},
		{wire.ForeignLabel(""), "warning wrong_label", "a health check"},
		{&swim.VersionError{Name: "c", Version: 9}, "warning wrong_version", "protocol version 9"},
		{WithCode(CertificateExpired, errors.New("late")), "warning certificate_expired", "an expired certificate. Error: read: late."},
		{WithCode(CertificateRefused, errors.New("no")), "warning certificate_refused", "10.0.0.7 refused 1 connection with this node"},
		{errors.New("remote error: protocol version of the certificate"), "info bad_message", "Error: read: remote"},
	} {
		l := NewHistory("a")
		l.RecordRefusedStream(testAddr, fmt.Errorf("read: %w", tc.err))
		problems := l.Problems(lonely())
		if got := summary(problems); got != tc.want {
			t.Fatalf("%v: %s, want %s", tc.err, got, tc.want)
		}
		for _, text := range []string{problems[0].Text, l.ExplainAddress("", testAddr.Addr()), l.ExplainUnknown("b"), l.ExplainNode(lonely())} {
			if !strings.Contains(text, tc.text) {
				t.Errorf("%q is missing: %s", tc.text, text)
			}
		}
	}
}

// An operator gets one line for each cause, not for each host or message. Nodes
// on the same host may have different problems.
func TestRefusalsAreGrouped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewHistory("a")
		for i := range 9 {
			l.RecordRefusedPacket(hostNumber(i), errWrongKey)
			l.RecordRefusedStream(hostNumber(i), errWrongKey)
			l.RecordRefusedStream(hostNumber(0), wire.ForeignLabel("x"))
			l.RecordRefusedStream(hostNumber(i%2), wire.ForeignLabel([]string{"", "y"}[i%2]))
		}
		text := fmt.Sprint(l.Problems(lonely()))
		for _, want := range []string{
			"18 messages from 10.0.0.0, 10.0.0.1, 10.0.0.2, 10.0.0.3, 10.0.0.4 and 4 more. Probable cause: a wrong encryption key",
			`18 messages from 10.0.0.0 and 10.0.0.1. Probable cause: a wrong label. The messages belong to another cluster: they have the label "x" and "y".`,
		} {
			if !strings.Contains(text, want) {
				t.Errorf("%q is missing: %s", want, text)
			}
		}
		if time.Sleep(recently); l.Problems(lonely()) != nil {
			t.Error("the problems do not end")
		}
	})
}

func TestOldestAreForgotten(t *testing.T) {
	l := NewHistory("a")
	for i := range maxContacts + 1 {
		for _, n := range []int{0, i} { // 0 stays in use
			l.RecordStreamPing(fmt.Sprint(n), Refused, nil)
			l.RecordRefusedPacket(hostNumber(n), errWrongKey)
		}
	}
	for i := range maxContacts + 1 {
		if kept := l.LatestStreamPing(fmt.Sprint(i)) == Refused; kept != (i != 1) {
			t.Fatalf("contact %d is kept: %v", i, kept)
		}
		if kept := l.refusedFrom(hostNumber(i).Addr()) != nil; kept != (i == 0 || i > maxContacts-maxSources+1) {
			t.Fatalf("host %d is kept: %v", i, kept)
		}
	}
}

// A quarter of 5,000 members fail, which causes more entries than are kept.
func TestCauseOutlastsEntries(t *testing.T) {
	l := NewHistory("a")
	for i := range 1250 {
		for _, kind := range []swim.EventKind{swim.Suspected, swim.Confirmed, swim.Confirmed, swim.Departed} {
			e := event(kind, fmt.Sprint(i))
			e.Answered = true
			l.Record(e)
		}
	}
	ping := func(netip.AddrPort) { l.RecordStreamPing("0", Refused, nil) }
	text := l.Explain(Subject{Name: "0", Known: true, State: swim.Dead, Addr: testAddr, Since: time.Now(), Ping: ping})
	if !strings.Contains(text, "0 failed") || l.Cause("0", false, Surroundings{}).Code != ProcessEnded {
		t.Errorf("got %s", text)
	}
}

func TestFailedJoinIsUrgentOnlyWithoutCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewHistory("a")
		l.Record(event(swim.Joined, "a"))
		l.RecordJoin("db:7946", errors.New("no such host"))
		time.Sleep(time.Hour)
		want := func(want string) {
			t.Helper()
			if got := summary(l.Problems(lonely())); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		want("warning join_failed")
		l.Record(event(swim.Joined, "b"))
		want("")
		l.RecordJoin("db:7946", errors.New("no such host"))
		l.RecordJoin("seed:7946", WithCode(JoinRefused, errors.New("no")))
		want("warning join_refused, info join_failed")
	})
}

// A member restarts at another address, and leaves later. Nothing of this is a
// problem afterwards.
func TestDepartedMemberIsNoProblem(t *testing.T) {
	l, indirect, left := NewHistory("a"), event(swim.ProbeDone, "b"), event(swim.Departed, "b")
	indirect.OK, left.Member.State = true, swim.Left
	l.RecordConflict("b", testAddr, 0)
	l.Record(event(swim.Joined, "b"))
	for range maxIndirect {
		l.Record(indirect)
	}
	l.Record(left)
	n := lonely()
	n.Others, n.Received, n.Answered = 1, time.Now(), time.Now()
	if problems := l.Problems(n); problems != nil {
		t.Errorf("got %v", problems)
	}
}

func TestLinkProblems(t *testing.T) {
	const never = time.Hour // the age of the node
	for _, tc := range []struct {
		others                     int
		received, answered, pinged time.Duration // ago
		want                       string
	}{
		{2, 0, 0, 0, ""},
		{2, 0, time.Minute, 0, "critical not_heard"},
		{2, 10 * time.Minute, 20 * time.Minute, 20 * time.Minute, "critical not_heard"}, // reconnect pings are rare
		{2, 40 * time.Minute, 50 * time.Minute, 50 * time.Minute, "critical cut_off"},
		{2, time.Minute, time.Minute, time.Minute, "critical cut_off"},
		{2, 0, 0, never, "critical not_reached"},
		{2, 0, 0, time.Minute, "critical not_reached"},
		{1, time.Minute, time.Minute, time.Minute, ""}, // the other member may have failed
		{0, 0, never, never, ""},                       // a tool has sent packets to the first node
	} {
		synctest.Test(t, func(t *testing.T) {
			l, n := NewHistory("a"), lonely()
			time.Sleep(never - tc.pinged)
			if tc.pinged != never {
				l.RecordReached()
			}
			time.Sleep(tc.pinged)
			n.Others, n.Received, n.Answered = tc.others, time.Now().Add(-tc.received), time.Now().Add(-tc.answered)
			n.Unanswered = int(tc.answered / n.ProbeInterval)
			if got := summary(l.Problems(n)); got != tc.want {
				t.Errorf("%+v: %s", tc, got)
			}
		})
	}
}

// The process continues after a pause of a minute. Messages may wait for it.
func TestPauseIsNoLinkProblem(t *testing.T) {
	for want, received := range map[string]time.Duration{"critical not_heard": 0, "critical cut_off": time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			l, n := NewHistory("a"), lonely()
			l.RecordReached()
			n.Others, n.Answered, n.Unanswered = 2, time.Now(), 1
			time.Sleep(time.Minute)
			n.Received = time.Now().Add(-received)
			if got := summary(l.Problems(n)); got != "" || l.Surroundings(n).Isolated {
				t.Errorf("after the pause: got %q and %+v, want no problem", got, l.Surroundings(n))
			}
			n.Unanswered = maxSilence
			if got := summary(l.Problems(n)); got != want {
				t.Errorf("after probes without an answer: got %q, want %q", got, want)
			}
		})
	}
}

func TestBoard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Board
		b.Clear(DiskFull, "")
		begun := time.Now()
		b.Set(DiskFull, "", "first")
		b.Set(ShardStuck, "jobs", "stuck")
		time.Sleep(time.Second)
		b.Set(DiskFull, "", "second")
		b.Clear(ShardStuck, "jobs")
		b.Clear(DiskFull, "other")
		if got, want := b.Problems(), []Problem{{DiskFull, Critical, begun, "second"}}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestProblemsAreLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			b   Board
			out strings.Builder
		)
		logger, done := logging.New(logging.Options{Logger: log.New(&out, "", 0)}), make(chan struct{})
		go LogProblems(logger, b.Problems, done)
		b.Warn(DiskFull, "", "It fills.")
		time.Sleep(time.Minute)
		b.Set(DiskFull, "", "It is full.")
		b.Set(BadMessage, "", "This is normal.")
		time.Sleep(time.Minute)
		b.Warn(DiskFull, "", "It has room.")
		time.Sleep(time.Minute)
		b.Clear(DiskFull, "")
		time.Sleep(time.Minute)
		close(done)
		synctest.Wait()
		want := `[WARN] memberlist: problem code=disk_full severity=warning text="It fills."` + "\n" +
			`[WARN] memberlist: problem code=disk_full severity=critical text="It is full."` + "\n" +
			"[INFO] memberlist: problem ended code=disk_full\n"
		if out.String() != want {
			t.Errorf("got %s", out.String())
		}
	})
}

// The only other member has failed, and its host sends something with a wrong key.
func TestRefusalLastsWhileItKeepsTheNodeAlone(t *testing.T) {
	for want, record := range map[string]func(*History, netip.AddrPort, error){
		"warning wrong_key": (*History).RecordRefusedPacket,
		"":                  (*History).RecordRefusedStream, // a command sends no packets
	} {
		synctest.Test(t, func(t *testing.T) {
			l, n := NewHistory("a"), lonely()
			n.Failed = 1
			l.Record(event(swim.Departed, "b"))
			record(l, testAddr, errWrongKey)
			if time.Sleep(time.Hour); summary(l.Problems(n)) != want {
				t.Errorf("got %v, want %q", l.Problems(n), want)
			}
			n.Failed = 0
			if l.Problems(n) != nil {
				t.Errorf("after the member's removal: %v", l.Problems(n))
			}
		})
	}
}

func TestManyProblemsDisplaceNoOtherCode(t *testing.T) {
	var b Board
	b.Set(KeysNotStored, "", "It lasts.")
	for i := range 2 * maxReported {
		b.Set(Undecodable, fmt.Sprint(i), "Each map has one.")
	}
	if all := b.Problems(); !hasCode(all, KeysNotStored) || len(all) != maxReported+1 {
		t.Errorf("got %s", summary(all))
	}
}

func TestRefusalLastsUntilRetryIsOverdue(t *testing.T) {
	backoff := []time.Duration{60, 80, 160, 450}
	for name, tc := range map[string]struct {
		pauses         []time.Duration // between the refusals; all times are in seconds
		joins          bool            // the sender then joins
		warned, listed time.Duration   // after the last refusal
	}{
		"one command":    {[]time.Duration{1, 8}, false, 90, 300},
		"one retry":      {[]time.Duration{10}, false, 300, 300},
		"quick retries":  {[]time.Duration{45, 45, 45}, false, 300, 300},
		"three commands": {[]time.Duration{60, 240}, false, 300, 300},
		"backoff":        {backoff, false, 1350, 1350},
		"corrected":      {backoff, true, 300, 300},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := NewHistory("a")
			l.RecordRefusedStream(testAddr, errWrongKey)
			for _, pause := range tc.pauses {
				if time.Sleep(pause * time.Second); summary(l.Problems(lonely())) != "warning wrong_key" {
					t.Errorf("%s: the warning ends in the pause of %d s", name, pause)
				}
				l.RecordRefusedStream(testAddr, errWrongKey)
			}
			if tc.joins {
				l.Record(event(swim.Joined, "b"))
			}
			var warned, listed time.Duration
			for ; l.Problems(lonely()) != nil; listed++ {
				if l.Problems(lonely())[0].Severity == Warning {
					warned++
				}
				time.Sleep(time.Second)
			}
			if warned != tc.warned || listed != tc.listed {
				t.Errorf("%s: a warning for %d s and listed for %d s, want %d and %d", name, warned, listed, tc.warned, tc.listed)
			}
		})
	}
}
