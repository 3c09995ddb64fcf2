package memberlist_test

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// service is a part of a Delegate.
type service struct {
	seen  sync.Map
	queue memberlist.TransmitLimitedQueue
}

func (s *service) GetBroadcasts(overhead, limit int) [][]byte {
	return s.queue.GetBroadcasts(overhead, limit)
}

// NotifyMsg receives a broadcast. To send one, a node calls it itself.
func (s *service) NotifyMsg(msg []byte) {
	if _, known := s.seen.LoadOrStore(string(msg), true); known {
		return
	}
	time.AfterFunc(time.Minute, func() { s.seen.Delete(string(msg)) })
	s.queue.QueueBroadcast(broadcast(msg))
}

type broadcast []byte

func (b broadcast) Message() []byte                       { return b }
func (b broadcast) Invalidates(memberlist.Broadcast) bool { return false }
func (b broadcast) Finished()                             {}

func (s *service) NodeMeta(int) []byte           { return nil }
func (s *service) LocalState(bool) []byte        { return nil }
func (s *service) MergeRemoteState([]byte, bool) {}

// optionalForwarder is a service that forwards received messages only if
// forward is set.
type optionalForwarder struct {
	service
	forward  bool
	received atomic.Bool
}

func (r *optionalForwarder) NotifyMsg(msg []byte) {
	r.received.Store(true)
	if r.forward {
		r.service.NotifyMsg(msg)
	}
}

// TestBroadcastReach counts the members that receive a user broadcast. The
// first sender transmits it 16 times. So without forwarding, at most 16 members
// receive it. With forwarding, all members must receive it.
func TestBroadcastReach(t *testing.T) {
	const nodes, retransmitMult = 20, 8
	const transmitLimit = retransmitMult * 2 // 2 is ceil(log10(nodes+1))
	if got := broadcastReach(t, nodes, retransmitMult, false); got > transmitLimit {
		t.Errorf("%d members received a message that was sent only %d times", got, transmitLimit)
	}
	if got := broadcastReach(t, nodes, retransmitMult, true); got != nodes-1 {
		t.Errorf("%d of %d members received a message that each receiver queues again", got, nodes-1)
	}
}

// broadcastReach sends a broadcast from the first node and returns how many of
// the other nodes receive it. If forward is set, each receiver forwards the
// broadcast.
func broadcastReach(t *testing.T, nodes, retransmitMult int, forward bool) (reached int) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		all := make([]*optionalForwarder, nodes)
		for i := range all {
			r := &optionalForwarder{forward: forward}
			r.queue.NumNodes, r.queue.RetransmitMult = func() int { return nodes }, retransmitMult
			conf := network.Config(fmt.Sprint("node-", i))
			conf.Delegate, conf.Logger, conf.LogOutput = r, nil, io.Discard
			list, err := memberlist.Create(conf)
			if err != nil {
				t.Fatal(err)
			}
			defer list.Shutdown()
			if _, err := list.Join([]string{network.Addr("node-0")}); err != nil {
				t.Fatal(err)
			}
			all[i] = r
		}
		time.Sleep(time.Second)
		all[0].service.NotifyMsg([]byte("hello")) // queues the message on the first node
		time.Sleep(time.Second)
		for _, r := range all[1:] {
			if r.received.Load() {
				reached++
			}
		}
	})
	return reached
}
