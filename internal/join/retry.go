package join

import (
	"context"
	"math/rand/v2"
	"time"
)

const (
	// maxPause is the longest pause after a failed attempt. The first pause is
	// a thirtieth of it, and each further one is twice as long.
	maxPause = 30 * time.Second
	// In a cluster of more than fullRateMembers members, the pauses grow with
	// the number of members, up to restPause. This limits the connections of
	// all members together to an address without a node.
	fullRateMembers = 20
	// restPause is the pause after an attempt that has left nothing to join.
	restPause = 5 * time.Minute
	// checkInterval is how often the members are counted during a pause. This
	// causes no traffic.
	checkInterval = 5 * time.Second
	// lookupTimeout limits the search for addresses in a repeated attempt. The
	// system resolver waits 5 s for each name server, and does so for each entry
	// of its search list (resolv.conf(5)).
	lookupTimeout = 30 * time.Second
)

// backoff paces repeated attempts.
type backoff struct {
	// members returns the number of living members, or an error if this node
	// is none of them any more.
	members  func() (int, error)
	failures int // number of successive attempts that have left something to join
}

// pause returns the time until the next attempt, without its random part.
func (b *backoff) pause(members int, complete bool) time.Duration {
	if complete {
		b.failures = 0
		return restPause
	}
	longest := min(maxPause*time.Duration(max(members, fullRateMembers))/fullRateMembers, restPause)
	b.failures++
	return min(longest/30<<min(b.failures-1, 5), longest)
}

// wait waits until the next attempt is due. complete means that the latest one
// has left nothing to join. Each pause is extended by up to 50 % at random,
// because all members notice a failure at the same time. If half of the members
// depart meanwhile, the pause ends, and the next one is the shortest again.
//
// wait returns the error of ctx or of b.members.
func (b *backoff) wait(ctx context.Context, complete bool) error {
	most, err := b.members()
	if err != nil {
		return err
	}
	pause := b.pause(most, complete)
	for end := time.Now().Add(pause + rand.N(pause/2)); time.Now().Before(end); {
		if err := sleep(ctx, min(time.Until(end), checkInterval)); err != nil {
			return err
		}
		members, err := b.members()
		if err != nil || members <= most/2 {
			b.failures = 0
			return err
		}
		most = max(most, members)
	}
	return nil
}

// sleep waits for d. It returns the error of ctx if that is done first.
func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
