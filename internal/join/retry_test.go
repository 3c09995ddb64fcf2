package join

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPauses(t *testing.T) {
	for _, test := range []struct {
		members        int
		first, longest time.Duration
	}{
		{1, time.Second, 30 * time.Second},
		{20, time.Second, 30 * time.Second},
		{40, 2 * time.Second, time.Minute},
		{5000, 10 * time.Second, 5 * time.Minute},
	} {
		var b backoff
		for want, i := test.first, 0; i < 100; want, i = min(2*want, test.longest), i+1 {
			if got := b.pause(test.members, false); got != want {
				t.Fatalf("%d members: pause %d is %v, want %v", test.members, i, got, want)
			}
		}
		if rest, next := b.pause(test.members, true), b.pause(test.members, false); rest != 5*time.Minute || next != test.first {
			t.Errorf("%d members: %v after a success, and %v after the next failure", test.members, rest, next)
		}
	}
}

func TestPauseEndsWhenHalfDepart(t *testing.T) {
	for remaining, ends := range map[int]bool{6: false, 5: true, 1: true} {
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			b := backoff{members: func() (int, error) {
				if time.Since(begun) < time.Minute {
					return 10, nil
				}
				return remaining, nil
			}}
			err := b.wait(t.Context(), true)
			if took := time.Since(begun); err != nil || (took <= time.Minute+checkInterval) != ends {
				t.Errorf("%d of 10 members remain: the pause ends after %v, %v", remaining, took, err)
			}
		})
	}
}
