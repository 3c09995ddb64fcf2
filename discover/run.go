package discover

import (
	"context"
	"errors"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/join"
)

// Run keeps a node joined to the nodes at the addresses that source returns. It
// connects only to addresses of no member, to about three at a time.
//
// Run calls source immediately and then repeatedly. The interval is 5 minutes
// while the node knows other members and all addresses belong to members.
// Otherwise it is 1, 2, 4, 8, 16 and then always 30 seconds. With more than 20
// members, these intervals are longer, up to 5 minutes. Run extends each
// interval by up to 50 % at random. If half of the members fail or leave, it
// calls source within 5 seconds.
//
// Run returns the error of ctx when ctx is done, memberlist.ErrLeft after
// Leave, and memberlist.ErrShutdown after Shutdown. It notices Leave and
// Shutdown within 5 seconds, or within a minute if a call of source or an
// attempt to join is in progress. Other errors do not end Run. After Leave, Run
// never joins the cluster again.
//
// Run logs to the logger of the node: each invalid address once, and after five failed
// attempts the host names that do not exist. If the node still has no other
// members then, or if source has failed each time, it logs the latest error.
func Run(ctx context.Context, list *memberlist.Memberlist, source Source) error {
	switch {
	case list == nil:
		return errors.New("discover: the Memberlist is nil")
	case source == nil:
		return errNoSource
	}
	keeper := join.Keeper{List: list, Source: source}
	return keeper.Run(ctx)
}
