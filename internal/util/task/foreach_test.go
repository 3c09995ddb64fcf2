package task

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestForEachLimitsConcurrentCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const s = time.Second
		begun, ended := time.Now(), make([]time.Duration, 4)
		ForEach([]time.Duration{5 * s, s, s, s}, 2, func(i int, takes time.Duration) {
			time.Sleep(takes)
			ended[i] = time.Since(begun)
		})
		if want := []time.Duration{5 * s, s, 2 * s, 3 * s}; !slices.Equal(ended, want) {
			t.Errorf("the calls have ended after %v, want %v", ended, want)
		}
	})
}
