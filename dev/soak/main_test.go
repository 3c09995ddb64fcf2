package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestShortRun runs the whole test twice for a few seconds: once with UDP and
// once with package tcptransport.
func TestShortRun(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux assigns all of 127.0.0.0/8 to the loopback interface")
	}
	if !longtest.Enabled() {
		t.Skip("takes several seconds of real time")
	}
	const total = 6 * time.Second
	for _, tcp := range []bool{false, true} {
		t.Run(fmt.Sprint("TCP only: ", tcp), func(t *testing.T) {
			before := goleak.IgnoreCurrent()
			var output strings.Builder
			violations, err := run(t.Context(), options{
				total: total, faults: total / 3, limit: time.Minute, nodes: 10, seed: 1, tcp: tcp,
			}, &output)
			if err != nil || violations > 0 {
				t.Errorf("%d violations, %v:\n%s", violations, err, output.String())
			}
			goleak.VerifyNone(t, before)
		})
	}
}

// TestInterruptedRound runs a round with a canceled context, after one complete
// round. The interrupted round must not add or print measurements.
func TestInterruptedRound(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux assigns all of 127.0.0.0/8 to the loopback interface")
	}
	var output strings.Builder
	s := newSoak(options{limit: time.Minute, nodes: 4}, &output)
	defer s.shutdown()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.startAll(ctx); err != nil { // the nodes start, but do not join
		t.Fatal(err)
	}
	s.rounds = []round{{convergence: time.Second}} // the complete round
	s.runRound(ctx, time.Now())
	if len(s.rounds) != 1 || output.Len() > 0 {
		t.Errorf("%d rounds, output: %s", len(s.rounds), output.String())
	}
}

func TestInvalidOptions(t *testing.T) {
	opts := options{total: 0, faults: -time.Second, limit: time.Minute, nodes: 3}
	err := opts.validate()
	for _, want := range []string{"-for is 0s", "-faults is -1s", "-n is 3: must be between 4 and 200"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v does not contain %q", err, want)
		}
	}
}

// TestDeliveries sends messages of which one is lost, one arrives twice and one
// arrives at the wrong node. All three must be detected.
func TestDeliveries(t *testing.T) {
	d := &deliveries{violations: new(violations), pending: make(map[uint64]*pendingMessage)}
	a, b := &app{name: "a"}, &app{name: "b"}
	// The name of each variable says what happens to the message.
	once, twice, lost := d.beforeSend(a), d.beforeSend(a), d.beforeSend(a) // ids 1 to 3
	failed, late := d.beforeSend(a), d.beforeSend(b)                       // ids 4 and 5
	for _, id := range []uint64{once, twice, lost, late} {
		d.afterSend(id, nil)
	}
	d.afterSend(failed, errors.New("no route"))
	for _, id := range []uint64{once, twice, twice} {
		d.received(id, a)
	}
	b.stopped.Store(true) // message late, which is for b, does not have to arrive
	if n := d.missing(); n != 1 {
		t.Errorf("%d messages missing, want 1", n)
	}
	wrongNode := d.beforeSend(a) // id 6
	d.received(wrongNode, b)
	if got := strings.Join(d.violations.all(), "; "); got != "message 2 arrived twice at a; message 6 for a arrived at b" {
		t.Errorf("violations: %s", got)
	}
	d.ignoreEarlier()
	d.received(late, b)
	if n := len(d.violations.all()); n != 2 || d.missing() != 0 {
		t.Errorf("%d violations and %d missing messages after ignoreEarlier, want 2 and 0", n, d.missing())
	}
}

func TestViolationsAreCounted(t *testing.T) {
	var v violations
	for i := range maxStored + 50 {
		v.add("violation %d", i)
	}
	if n := v.count(); n != maxStored+50 {
		t.Errorf("%d violations, want %d", n, maxStored+50)
	}
}

// TestGrowthIsDetected calls report after six rounds. If the last two rounds
// used much more of a resource than the others, report must record a violation.
func TestGrowthIsDetected(t *testing.T) {
	for _, test := range []struct {
		name       string
		last       round
		violations string
	}{
		{"no change", round{heap: 20e6, goroutines: 400, descriptors: 100}, ""},
		{"small increase", round{heap: 23e6, goroutines: 450, descriptors: 120}, ""},
		{"heap", round{heap: 40e6, goroutines: 400, descriptors: 100}, "bytes of heap"},
		{"goroutines", round{heap: 20e6, goroutines: 900, descriptors: 100}, "goroutines"},
		{"file descriptors", round{heap: 20e6, goroutines: 400, descriptors: 900}, "file descriptors"},
	} {
		s := newSoak(options{nodes: 4}, new(strings.Builder))
		first := round{heap: 20e6, goroutines: 400, descriptors: 100}
		s.rounds = []round{first, first, first, first, test.last, test.last}
		s.report()
		if got := strings.Join(s.violations.all(), "; "); !strings.HasPrefix(got, test.violations) || (test.violations == "") != (got == "") {
			t.Errorf("%s: %q", test.name, got)
		}
	}
}

// The heap of 50 nodes is several MB smaller after a round with many restarts.
// That is no growth, unless the difference lasts for many rounds.
func TestRestartsAreNoGrowth(t *testing.T) {
	for rounds, want := range map[int]int{1: 0, 10: 1} {
		s := newSoak(options{nodes: 50}, new(strings.Builder))
		s.rounds = append(slices.Repeat([]round{{heap: 18e6}}, rounds), slices.Repeat([]round{{heap: 28e6}}, rounds)...)
		s.checkGrowth()
		if got := s.violations.count(); got != want {
			t.Errorf("%d rounds with 18 MB, then as many with 28 MB: %d violations, want %d", rounds, got, want)
		}
	}
}
