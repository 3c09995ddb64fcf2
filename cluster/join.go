package cluster

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/join"
	"github.com/memberlist/memberlist/internal/logging"
	"github.com/memberlist/memberlist/internal/shared/replica"
)

// minJoinPause and maxJoinPause are the first and the longest pause between
// attempts to join while the node knows no other members.
const (
	minJoinPause = time.Second
	maxJoinPause = 30 * time.Second
)

// keepJoined joins the cluster, and then keeps the node joined to the seeds. It
// returns when the node stops. If the application calls Leave of the Memberlist,
// keepJoined does nothing until the application joins again.
func (n *Node) keepJoined(list *memberlist.Memberlist) {
	joined := false // the node has known another member
	for pause := minJoinPause; n.stopping.Err() == nil; pause = min(2*pause, maxJoinPause) {
		_, gone := list.JoinMissing(n.stopping, nil) // without addresses, it only checks whether the node has left or shut down
		switch {
		case joined && gone != nil:
		case list.NumMembers() > 1:
			n.joinMissing(list)
			joined = true
			pause = minJoinPause
		default:
			err := n.join(list)
			isAlone := list.NumMembers() <= 1
			if err != nil && isAlone && n.stopping.Err() == nil {
				n.log.Warn("seeds", "no other member found", slog.Duration("retry", pause), logging.Error(err))
			}
			joined = joined || !isAlone
		}
		select {
		case <-time.After(pause/2 + rand.N(pause)):
		case <-n.stopping.Done():
		}
	}
}

// joinMissing keeps the node joined to the seeds until the node stops, leaves or
// has lost all other members.
func (n *Node) joinMissing(list *memberlist.Memberlist) {
	ctx, cancel := context.WithCancel(n.stopping)
	defer cancel()
	_ = discover.Run(ctx, list, func(ctx context.Context) ([]string, error) {
		if list.NumMembers() <= 1 {
			cancel()
			return nil, ctx.Err()
		}
		return n.opts.Seeds(ctx)
	})
}

// join joins the members at the addresses that Options.Seeds returns.
func (n *Node) join(list *memberlist.Memberlist) error {
	addresses, err := n.opts.Seeds(n.stopping)
	if err != nil {
		n.joined.Store(&joinResult{err: err})
		return err
	}
	usable, unusable := checkAddresses(addresses)
	missing, err := list.JoinMissing(n.stopping, usable)
	n.joined.Store(&joinResult{
		isFirst:  missing == 0 && err == nil && unusable == nil && list.NumMembers() <= 1,
		useless:  len(usable) == 0 && unusable != nil,
		unusable: unusable,
		err:      errors.Join(unusable, err),
	})
	signal(n.syncProgress)
	if list.NumMembers() > 1 {
		n.updateStore((*replica.Member).RequestMissing)
	}
	return errors.Join(unusable, err)
}

// joinResult is the result of an attempt to join the seeds.
type joinResult struct {
	isFirst  bool  // there is no address except that of this node
	useless  bool  // there are addresses, but none has a valid form
	unusable error // the errors of the addresses that have no valid form
	err      error // all errors
}

// unresolvedTimeout replaces the default of Options.BootstrapTimeout while a host
// name cannot be resolved. Memberlist.WaitReady waits as long, and explains why.
const unresolvedTimeout = time.Minute

// unresolved reports whether a host name could not be looked up in the latest
// attempt to join the seeds. In the first attempt, it may still be looked up: the
// node is then not ready.
func (n *Node) unresolved() bool {
	var lookup *net.DNSError
	latest := n.joined.Load()
	return latest == nil && !n.Memberlist().Stats().Ready || latest != nil && errors.As(latest.err, &lookup)
}

// checkAddresses returns the addresses that have a valid form, and the errors of
// the others.
func checkAddresses(addresses []string) (usable []string, err error) {
	for _, a := range join.SplitList(addresses) {
		var invalid *join.AddressError
		if _, parseErr := join.ParseTarget(a, 1); errors.As(parseErr, &invalid) {
			err = errors.Join(err, &memberlist.AddressError{Text: invalid.Text, Reason: invalid.Reason})
		} else {
			usable = append(usable, a)
		}
	}
	return usable, err
}
