package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/shared/replica"
)

// retryInterval is how often Start checks conditions that depend on the time.
const retryInterval = 250 * time.Millisecond

// waitForData waits until the node has the data of the other members, or until it
// is clear that it is the first node. After Options.BootstrapTimeout, it returns
// an error if another member has the name of this node, because the other
// members do not answer this node then.
func (n *Node) waitForData(ctx context.Context) error {
	begun, bootstrap := time.Now(), time.NewTimer(n.opts.BootstrapTimeout)
	defer bootstrap.Stop()
	retry := time.NewTicker(retryInterval)
	defer retry.Stop()
	for searched, timedOut := false, false; ; {
		if !searched && (n.joined.Load() != nil || n.opts.Seeds == nil && n.numMembers.Load() > 1) { // before, this node may not know all members
			searched = true
			n.updateStore((*replica.Member).Searched)
		}
		if done, err := n.mayStart(time.Since(begun), timedOut); done || err != nil {
			return err
		}
		select {
		case <-n.recheckStart:
		case <-retry.C:
		case <-bootstrap.C:
			if n.patient && n.unresolved() && time.Since(begun) < unresolvedTimeout {
				bootstrap.Reset(time.Second) // the host name may be resolved in the meantime
				continue
			}
			if n.nameInUse(ctx) {
				return fmt.Errorf("%w: %q", ErrNameInUse, n.conf.Name)
			}
			timedOut = ctx.Err() == nil && n.closing.Err() == nil // these may have ended during the ping
		case <-ctx.Done():
			return ctx.Err()
		case <-n.closing.Done():
			return memberlist.ErrShutdown
		}
	}
}

// mayStart reports whether Start can return after it has waited for some
// time. timedOut is true after Options.BootstrapTimeout.
func (n *Node) mayStart(waited time.Duration, timedOut bool) (done bool, err error) {
	if accepted, err := n.checkAccepted(waited, timedOut); !accepted {
		return false, err
	}
	n.mu.Lock()
	foundMember, haveAll := n.store.Found()
	n.mu.Unlock()
	var seeds joinResult
	if latest := n.joined.Load(); latest != nil {
		seeds = *latest
	}
	members := int(n.numMembers.Load())
	switch {
	case seeds.useless:
		return false, fmt.Errorf("cluster: no seed is usable: %w", seeds.unusable)
	case members < n.opts.MinMembers && timedOut:
		return false, errors.Join(fmt.Errorf("%w: %d of %d", ErrTooFewMembers, members, n.opts.MinMembers), seeds.err)
	case members < n.opts.MinMembers:
		return false, nil
	case !foundMember && timedOut && members <= 1 && seeds.unusable != nil:
		return false, fmt.Errorf("cluster: no other member found, and some seeds are not usable: %w", seeds.unusable)
	}
	return haveAll || !foundMember && (timedOut || seeds.isFirst), nil
}
