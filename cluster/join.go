package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/join"
	"github.com/memberlist/memberlist/internal/logging"
)

// keepJoined joins the cluster, and then keeps the node joined to the seeds. It
// returns when the node stops. If the application calls Leave of the Memberlist,
// keepJoined does nothing until the application joins again.
func (n *Node) keepJoined(list *memberlist.Memberlist) {
	keeper := join.Keeper{List: list, Source: n.opts.Seeds, Attempted: n.noteAttempt}
	for errors.Is(keeper.Run(n.stopping), memberlist.ErrLeft) && keeper.AwaitMember(n.stopping) == nil {
	}
}

// noteAttempt passes the result of an attempt to join the seeds to Start.
func (n *Node) noteAttempt(r join.Round) {
	unusable := addressErrors(r.Invalid)
	first := n.joined.Swap(&joinResult{
		isFirst: r.Err() == nil && r.Alone, useless: len(r.Valid) == 0 && unusable != nil,
		unusable: unusable, err: r.Err(),
	}) == nil
	signal(n.recheckStart)
	if first && r.Alone && r.Err() != nil { // at once, because Start may end before the Keeper logs it
		n.log.Warn("seeds", "no other member found", logging.Error(r.Err()))
	}
}

// checkAccepted reports whether Start may return as far as refusals of the seeds
// are concerned. It returns an error if they still refuse the node when Start has
// timed out.
func (n *Node) checkAccepted(waited time.Duration, timedOut bool) (ok bool, err error) {
	if n.opts.Seeds != nil && n.joined.Load() == nil && waited < join.AnswerTime {
		return false, nil
	}
	done, cancel := context.WithCancel(context.Background())
	cancel() // so that WaitReady does not wait
	var refusal *join.RefusedError
	if !errors.As(n.Memberlist().WaitReady(done), &refusal) {
		return true, nil
	}
	if timedOut {
		return false, fmt.Errorf("cluster: %w", refusal)
	}
	return false, nil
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
	usable, invalid := join.Check(addresses)
	return usable, addressErrors(invalid)
}

// addressErrors joins the public forms of errors. It returns nil if there are
// none.
func addressErrors(invalid []*join.AddressError) error {
	errs := make([]error, len(invalid))
	for i, err := range invalid {
		errs[i] = (*memberlist.AddressError)(err)
	}
	return errors.Join(errs...)
}
