package tokens

import (
	"testing"
	"time"
)

func TestBucketSavesUpToCapacity(t *testing.T) {
	var b Bucket
	now := time.Unix(0, 0)
	for _, step := range []struct {
		pause time.Duration
		want  int
	}{{0, 5}, {0, 0}, {200 * time.Millisecond, 2}, {time.Hour, 5}} {
		now = now.Add(step.pause)
		got := 0
		for b.TrySpend(now, Cost(1, 10), time.Second/2) {
			got++
		}
		if got != step.want {
			t.Errorf("after a pause of %v, the bucket yields %d tokens, want %d", step.pause, got, step.want)
		}
	}
}

func TestSpendRunsIntoDebt(t *testing.T) {
	var b Bucket
	now := time.Unix(0, 0)
	b.Spend(now, 3*time.Second, time.Second)
	if got := b.PaidAt().Sub(now); got != 2*time.Second {
		t.Errorf("the debt lasts %v, want 2s", got)
	}
	if got := Cost(1<<30, 1e-9); got != maxCost {
		t.Errorf("a huge cost is %v, want %v", got, maxCost)
	}
}
