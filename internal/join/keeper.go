package join

import (
	"context"
	"log/slog"
)

// List is the part of memberlist.Memberlist that a Keeper uses.
type List interface {
	// JoinMissing joins the addresses that belong to no member.
	JoinMissing(ctx context.Context, addrs []string) (missing int, err error)
	// NumMembers returns the number of living members, including this node.
	NumMembers() int
	// Logger returns the logger of the node.
	Logger() *slog.Logger
}

// Keeper keeps a node joined to the addresses that a source returns.
type Keeper struct {
	List      List
	Source    func(context.Context) ([]string, error)
	Attempted func(Round) // called after each attempt; may be nil
}

// Round is the result of one attempt of a Keeper.
type Round struct {
	SourceErr error           // the error of the source; then nothing was joined
	Valid     []string        // the valid addresses
	Invalid   []*AddressError // the errors of the others
	JoinErr   error           // the error of JoinMissing, which includes Invalid
	Alone     bool            // the node knows no other member afterwards
}

// Err returns the error of the round, or nil if all addresses belong to members.
func (r *Round) Err() error {
	if r.SourceErr != nil {
		return r.SourceErr
	}
	return r.JoinErr
}

// Run makes an attempt at once, and further ones with the pauses of backoff. It
// returns the error of ctx, or that of JoinMissing if the node has left or shut
// down.
func (k *Keeper) Run(ctx context.Context) error {
	pace := backoff{members: k.members}
	reported := report{log: k.List.Logger()}
	for {
		round := k.attempt(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if k.Attempted != nil {
			k.Attempted(round)
		}
		if _, err := k.members(); err != nil {
			return err
		}
		reported.add(ctx, &round)
		if err := pace.wait(ctx, round.Err() == nil && !round.Alone); err != nil {
			return err
		}
	}
}

// AwaitMember waits until the node is a member again after it has left. It
// returns the error of ctx if that is done first.
func (k *Keeper) AwaitMember(ctx context.Context) error {
	for {
		if err := sleep(ctx, checkInterval); err != nil {
			return err
		}
		if _, err := k.members(); err == nil {
			return nil
		}
	}
}

// members implements backoff.members.
func (k *Keeper) members() (int, error) {
	_, err := k.List.JoinMissing(context.Background(), nil) // without addresses, it only checks whether the node is a member
	return k.List.NumMembers(), err
}

// attempt calls the source, and joins the addresses that belong to no member.
// Each of the two has its own timeout, because a source that asks several others
// may use all its time.
func (k *Keeper) attempt(ctx context.Context) (r Round) {
	sourceCtx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var addrs []string
	if addrs, r.SourceErr = k.Source(sourceCtx); r.SourceErr == nil {
		r.Valid, r.Invalid = Check(addrs)
		joinCtx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		_, r.JoinErr = k.List.JoinMissing(joinCtx, addrs)
	}
	r.Alone = k.List.NumMembers() <= 1
	return r
}
