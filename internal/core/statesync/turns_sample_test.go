package statesync

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/task"
)

// sampleOf returns the sample of one second, with a timeout of ten.
func sampleOf(own, total, size int64) sample {
	return sample{period: time.Second, atMost: 10 * time.Second, own: own, total: total, size: size}
}

func TestJoinIsCrowdedOnlyIfTurnWouldHelp(t *testing.T) {
	for name, c := range map[string]struct {
		sample sample
		want   bool
	}{
		"it has a third of the line":      {sampleOf(100_000, 300_000, 2_000_000), true},
		"it has nearly the whole line":    {sampleOf(100_000, 110_000, 1_200_000), false},
		"it would not fit alone":          {sampleOf(100_000, 300_000, 5_000_000), false},
		"its seed hangs":                  {sampleOf(0, 300_000, 2_000_000), false},
		"all seeds together only trickle": {sampleOf(100, 300, 2_000), false},
	} {
		if got := c.sample.isCrowded(); got != c.want {
			t.Errorf("%s: crowded: %v", name, got)
		}
	}
}

func TestOnlyFailuresThatOtherJoinsCauseAreRetried(t *testing.T) {
	crowded, alone := sampleOf(100_000, 300_000, 2_000_000), sampleOf(100_000, 100_000, 2_000_000)
	for name, c := range map[string]struct {
		latest sample
		err    error
		want   bool
	}{
		"timeout on a crowded line":      {crowded, os.ErrDeadlineExceeded, true},
		"interruption on a crowded line": {crowded, stream.Interrupted(errors.New("reset")), true},
		"refusal on a crowded line":      {crowded, &stream.RemoteError{Text: "no"}, false},
		"timeout on a free line":         {alone, os.ErrDeadlineExceeded, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			turn := &turn{line: new(line)}
			got, _ := turn.try(t.Context(), new(stream.Meter), 10*time.Second, true, func(context.Context) error {
				synctest.Wait() // until the watch has begun
				turn.latest = c.latest
				return c.err
			})
			if got != c.want {
				t.Errorf("%s: the join is retried: %v", name, got)
			}
		})
	}
}

func TestShutdownEndsWaitForTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Syncer{Tasks: task.NewGroup(), Timeout: time.Second}
		(&turn{line: &s.line}).occupy(true)
		time.AfterFunc(time.Minute, func() { s.Tasks.Close() })
		tries := 0
		err := s.inTurn(t.Context(), swim.PushPull{Purpose: swim.Join}, new(outbound), func(context.Context) error {
			tries++
			return stream.ErrMemory
		})
		if !errors.Is(err, stream.ErrClosed) || tries != 1 {
			t.Errorf("the join returns %v after %d tries", err, tries)
		}
	})
}
