package cluster

import (
	"context"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/shared/replica"
)

// Wait waits until this node has the entries of the map that the other members
// have. Call it after OpenMap on a node that has been started: it takes less
// than a second on a healthy network. Before Start has returned, Wait also waits
// for Start.
//
// Changes that this node made before it had the entries replace no value of
// another member. Wait returns the keys for which such a change was ignored, and
// which no earlier call of Wait has returned. For all other keys the change is
// effective.
//
// Errors: ErrInvalidName, memberlist.ErrShutdown after Close, and ctx.Err().
func (m *Map[T]) Wait(ctx context.Context) (ignored []string, err error) { return m.wait(ctx) }

// Wait waits until this node has the values that the other members have set.
// See Map.Wait for the duration and the errors.
func (m *MemberMap[T]) Wait(ctx context.Context) error {
	_, err := m.wait(ctx)
	return err
}

// waitInterval is how often wait checks whether the data has arrived.
const waitInterval = retryInterval / 10

// wait implements Map.Wait and MemberMap.Wait.
func (h *handle) wait(ctx context.Context) (ignored []string, err error) {
	if h.err != nil {
		return nil, h.err
	}
	n := h.node
	select {
	case <-n.started.Done():
	case <-n.closing.Done():
	case <-ctx.Done():
	}
	for try := 1; ; try++ {
		if n.closing.Err() != nil {
			return nil, memberlist.ErrShutdown
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		done := false
		n.updateStore(func(store *replica.Member, t replica.Time) {
			if done = store.HasData(h.space); done {
				ignored = h.space.Ignored()
			} else if try%10 == 0 { // OpenMap has sent the first request
				store.Request(t, h.space)
			}
		})
		if done {
			return ignored, nil
		}
		time.Sleep(waitInterval)
	}
}
