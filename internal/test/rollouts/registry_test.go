package rollouts

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// serviceName is the host name for the addresses in the registry.
const serviceName = "members.test"

// A registry publishes the addresses of the running processes, ready or not, as
// a headless service of Kubernetes does: through an API, and through DNS.
type registry struct {
	plan seeding
	rand *rand.Rand

	mu          sync.Mutex
	listed      []string // an address is there twice while its previous process is listed
	cached      []string // the latest DNS answer
	cachedUntil time.Time
	failsUntil  time.Time
}

// delay returns the time that a change takes to be published.
func (r *registry) delay() time.Duration { return 200*ms + upTo(r.rand, 800*ms) }

func (r *registry) add(addr string) {
	time.AfterFunc(r.delay(), func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.listed = append(r.listed, addr)
	})
}

func (r *registry) remove(addr string) {
	time.AfterFunc(r.delay(), func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if i := slices.Index(r.listed, addr); i >= 0 {
			r.listed = slices.Delete(r.listed, i, i+1)
		}
	})
}

// addresses returns what is published. r.mu must be held.
func (r *registry) addresses() []string {
	return slices.Compact(slices.Sorted(slices.Values(r.listed)))
}

// ask is the discover.Source of the API.
func (r *registry) ask(ctx context.Context) ([]string, error) {
	r.mu.Lock()
	addrs := r.addresses()
	r.mu.Unlock()
	select {
	case <-time.After(about(r.rand, r.plan.Lookup)):
		return addrs, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// beginOutage makes DNS fail for the time in the plan.
func (r *registry) beginOutage() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failsUntil = time.Now().Add(r.plan.Outage)
}

// lookUp returns the DNS answer for serviceName. All nodes share its cache, which
// also keeps an empty answer.
func (r *registry) lookUp() (addrs []string, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if now.Before(r.failsUntil) {
		return nil, false
	}
	if !now.Before(r.cachedUntil) {
		r.cached, r.cachedUntil = r.addresses(), now.Add(r.plan.TTL)
	}
	return r.cached, true
}
