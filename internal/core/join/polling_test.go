package join

import (
	"context"
	"testing"
	"time"
)

func failingSource(context.Context) ([]string, error) { return nil, errNoAnswer }

func staticSource(addrs ...string) func(context.Context) ([]string, error) {
	return func(context.Context) ([]string, error) { return addrs, nil }
}

// Calls of discover.Run that share a context remove their sources in any order.
// The source that stays a moment longer does not replace the one that failed.
func TestStrictNodeWaitsAfterSourcesEndTogether(t *testing.T) {
	for name, order := range map[string][]int{"failing first": {0, 1}, "empty first": {1, 0}} {
		t.Run(name, func(t *testing.T) {
			withStrictJoiner(t, func(j *Joiner, _ *fakeNode, _ *nameServer) {
				ctx, cancel := context.WithCancel(context.Background())
				pollings := []Polling{j.Poll(ctx, failingSource), j.Poll(ctx, staticSource())}
				time.Sleep(5 * time.Second)
				cancel()
				for _, i := range order {
					pollings[i].Remove()
				}
				wantStateAfter(t, j, time.Hour, errRunEnded.Error())
			})
		})
	}
}

// A strict node that has seeds from one call of discover.Run does not depend on
// a later call that ends while its source is failing.
func TestStrictNodeStartsWithSeedsOfEarlierSource(t *testing.T) {
	withStrictJoiner(t, func(j *Joiner, _ *fakeNode, _ *nameServer) {
		earlier := j.Poll(context.Background(), staticSource("own"))
		time.Sleep(time.Second)
		earlier.Remove()
		later := j.Poll(context.Background(), failingSource)
		wantStateAfter(t, j, time.Minute, errNoAnswer.Error())
		later.Remove()
		wantStateAfter(t, j, time.Minute, ready)
	})
}
