package replica

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// withTopic returns member a, which shares a topic with member b.
func withTopic(t *testing.T) *Member {
	start := func(name string, seed uint64) *Member {
		m := NewMember(Options{Self: name, MaxBytes: 1 << 20, MaxBroadcast: 1000, TombstoneTTL: time.Hour, Rand: rand.New(rand.NewPCG(seed, 0))})
		if _, err := m.Open(Time{}, Topic, "t"); err != nil {
			t.Fatal(err)
		}
		m.Start(Time{})
		return m
	}
	m, other := start("a", 1), start("b", 2)
	m.Joined(Time{}, "b")
	announcement := *other.directory.Find("b")
	m.merge(m.directory.Space, &announcement)
	return m
}

func hasGap(m *Member) bool {
	return slices.ContainsFunc(m.Take().Changes, func(c Change) bool { return c.Gap })
}

func TestGapAfterSuspension(t *testing.T) {
	for pause, want := range map[time.Duration]bool{20 * time.Second: false, time.Minute: true} {
		m := withTopic(t)
		m.Tick(Time{Now: pause})
		if got := hasGap(m); got != want {
			t.Errorf("after %v: got a gap: %v", pause, got)
		}
	}
}

type contactLink struct {
	idealLink
	has bool
}

func (l contactLink) HasContact() bool { return l.has }

// The member receives no messages, and lists the other one as alive.
func TestGapAfterFailedProbes(t *testing.T) {
	for failFor, want := range map[time.Duration]bool{0: false, 30 * time.Second: false, time.Minute: true} {
		m := withTopic(t)
		for now := time.Duration(0); now < 3*time.Minute; now += SyncInterval {
			m.Link = contactLink{has: now >= failFor}
			m.Tick(Time{Now: now})
			if got := hasGap(m); got != (want && now == failFor) {
				t.Errorf("probes fail for %v; got a gap after %v: %v", failFor, now, got)
			}
		}
	}
}

// The only publisher is gone for good when the member has contact again.
func TestGapAfterPublishersWereReplaced(t *testing.T) {
	for _, hasEnded := range []bool{false, true} {
		m := withTopic(t)
		m.Left(Time{}, "b")
		if hasEnded {
			m.Exited(Time{}, "b")
		}
		m.Joined(Time{Now: 2 * time.Minute}, "c")
		if got := hasGap(m); got == hasEnded {
			t.Errorf("its process had ended: %v; got a gap: %v", hasEnded, got)
		}
	}
}
