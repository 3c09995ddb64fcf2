package everyday

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// handler serves one request of a client. It calls needs with the name of each
// other pod without which there can be no answer.
type handler func(ctx context.Context, needs func(name string)) error

// trouble counts the requests that need one of the names as troubled, from now
// on. That includes the requests in flight.
func (f *fleet) trouble(names ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, name := range names {
		f.inTrouble[name] = true
	}
}

// sendRequests sends requests until ctx is canceled, and waits for the answers.
// Slow answers do not lower the rate.
func (f *fleet) sendRequests(ctx context.Context, perSecond int) {
	var requests sync.WaitGroup
	defer requests.Wait()
	for perSecond > 0 && ctx.Err() == nil {
		p, release := f.pick()
		requests.Go(func() {
			defer release()
			f.request(p)
		})
		f.sleepAbout(time.Second / time.Duration(perSecond))
	}
}

// pick returns a random ready pod. Its graceful shutdown waits for release.
func (f *fleet) pick() (p *pod, release func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p = f.ready[f.rand.IntN(len(f.ready))]
	p.requests.Add(1)
	return p, p.requests.Done
}

// request sends one request to a pod, and records the result.
func (f *fleet) request(p *pod) {
	begun, needed := time.Now(), []string{p.name}
	err := p.handle(p.ctx, func(name string) { needed = append(needed, name) })
	f.record(time.Since(begun), err, needed...)
}

func (f *fleet) record(took time.Duration, err error, needed ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.ContainsFunc(needed, func(name string) bool { return f.inTrouble[name] }) {
		f.troubled.add(took, err)
	} else {
		f.others.add(took, err)
	}
}

// tally has the results of a class of requests.
type tally struct {
	took     []time.Duration // also of those that failed
	failed   int
	firstErr error
}

func (t *tally) add(took time.Duration, err error) {
	t.took = append(t.took, took)
	if err != nil {
		t.failed++
		t.firstErr = cmp.Or(t.firstErr, err)
	}
}

func (t *tally) count() int { return len(t.took) }

func (t *tally) p99() time.Duration {
	if t.count() == 0 {
		return 0
	}
	slices.Sort(t.took)
	return t.took[t.count()*99/100]
}

// format returns two cells of the table.
func (t *tally) format() string {
	if t.count() == 0 {
		return "|"
	}
	return fmt.Sprintf("%d of %d | %.1f", t.failed, t.count(), t.p99().Seconds()*1000)
}
