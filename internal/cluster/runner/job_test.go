package runner

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

const testGrace = 3 * time.Second

// startJob runs f as shard 0. The channel is closed when the job has ended.
func startJob(t *testing.T, f func(context.Context, *Gate)) (*jobs, <-chan struct{}) {
	ended := make(chan struct{})
	js := &jobs{grace: testGrace, admission: newAdmission(time.Second), running: make(map[int]*job), ended: func(shards.Set) { close(ended) }}
	js.start(&run{ctx: t.Context(), f: f}, shards.Start{Epoch: 1})
	synctest.Wait()
	return js, ended
}

func TestShardEndsAfterItsRequests(t *testing.T) {
	sleep := func(d time.Duration) func(context.Context) { return func(context.Context) { time.Sleep(d) } }
	for name, tc := range map[string]struct {
		reason         shards.Reason
		handler        func(context.Context)
		canceled, ends time.Duration // the shard's context, and the job
	}{
		"the handler returns":          {shards.Moved, sleep(time.Second), time.Second, time.Second},
		"the handler must be canceled": {shards.Moved, func(ctx context.Context) { <-ctx.Done() }, testGrace, testGrace},
		"the handler hangs":            {shards.Moved, sleep(time.Hour), maxRequestWait, time.Hour},
		"the shard is lost":            {shards.LeaseEnded, sleep(time.Second), 0, time.Second},
	} {
		inBubble(t, name, func(t *testing.T) {
			begun := time.Now()
			js, ended := startJob(t, func(ctx context.Context, g *Gate) {
				g.Open()
				<-ctx.Done()
				if got, cause := time.Since(begun), context.Cause(ctx); got != tc.canceled || errors.Is(cause, ErrShardLost) == tc.reason.IsPlanned() {
					t.Errorf("the context is canceled after %v, want %v; the cause is %v", got, tc.canceled, cause)
				}
			})
			go js.admission.admit(0, doQuery, notNested).Use(t.Context(), tc.handler)
			js.end(shards.End{Shards: shards.SetOf(0), Reason: tc.reason})
			<-ended
			if got := time.Since(begun); got != tc.ends {
				t.Errorf("the job ends after %v, want %v", got, tc.ends)
			}
		})
	}
}

func TestFailedFunctionIsRetriedWithBackoff(t *testing.T) {
	for name, fail := range map[string]func(){"return": func() {}, "panic": func() { panic("no database") }, "Goexit": runtime.Goexit} {
		inBubble(t, name, func(t *testing.T) {
			var seconds []float64
			begun := time.Now()
			js, ended := startJob(t, func(context.Context, *Gate) {
				seconds = append(seconds, time.Since(begun).Seconds())
				fail()
			})
			time.Sleep(100 * time.Second)
			wantText(t, js.problem(), "1 do no work")
			js.end(shards.End{Shards: shards.SetOf(0)})
			<-ended
			if want := []float64{0, 1, 3, 7, 15, 31, 61, 91}; !slices.Equal(seconds, want) {
				t.Errorf("called after %v seconds, want %v", seconds, want)
			}
		})
	}
}
