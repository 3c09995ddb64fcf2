package bulk

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/emulation"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/task"
)

// twoZones are Broadcasters in the zones "near" and "far", with 4 members each.
type twoZones struct {
	nodes map[string]*Broadcaster
	// entry is called for the first receiver in "far". If it returns true, that
	// member accepts the message, and fails.
	entry func(*Broadcaster) (fails bool)

	mu        sync.Mutex
	failed    string
	crossed   int // copies from "near" to "far"
	delivered map[string]int
}

const zonedText = "a large broadcast"

func newTwoZones(entry func(*Broadcaster) bool) *twoZones {
	c := &twoZones{nodes: map[string]*Broadcaster{}, entry: entry, delivered: map[string]int{}}
	all := peers(8)
	members := map[string][]swim.Peer{"near": all[:4], "far": all[4:]}
	for zone, list := range members {
		for _, p := range list {
			c.nodes[p.Name] = NewBroadcaster(BroadcasterOptions{
				MaxSize: 1 << 20, Self: p.Name, Tasks: task.NewGroup(), Drop: func(string) {},
				Rand:    emulation.NewRand(uint64(len(c.nodes)), 0),
				Members: func() []swim.Peer { return all },
				Zones:   func() (string, map[string][]swim.Peer) { return zone, members },
				Frame:   func(msg []byte) ([]byte, error) { return bytes.Clone(msg), nil },
				Send: func(_ context.Context, to swim.Peer, msg []byte) error {
					return c.send(to.Name, msg, zone == "near" && to.Name >= "4")
				},
			})
		}
	}
	return c
}

func (c *twoZones) send(to string, msg []byte, crosses bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if to == c.failed {
		return errors.New("connection refused")
	}
	if crosses {
		c.crossed++
		if c.crossed == 1 && c.entry(c.nodes[to]) {
			c.failed = to
			return nil
		}
	}
	if body, deliver := c.nodes[to].Receive(msg); deliver && string(body) == zonedText {
		c.delivered[to]++
	}
	return nil
}

func TestZoneGetsSecondCopyOnlyIfFirstIsLost(t *testing.T) {
	for name, test := range map[string]struct {
		entry  func(*Broadcaster) bool
		copies int
	}{
		"forwarded": {func(*Broadcaster) bool { return false }, 1},
		"failed":    {func(*Broadcaster) bool { return true }, 2},
		"too busy":  {func(b *Broadcaster) bool { return !b.transfers.Take(maxTransfers, false) }, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newTwoZones(test.entry)
			c.nodes["0"].Broadcast([]byte(zonedText))
			time.Sleep(time.Minute)
			c.mu.Lock()
			defer c.mu.Unlock()
			for member := range c.nodes {
				if n := c.delivered[member]; n != 1 && member != "0" && member != c.failed {
					t.Errorf("%s: member %s has received the message %d times", name, member, n)
				}
			}
			if pending, _ := c.nodes["0"].Pending(); c.crossed != test.copies || pending > 0 {
				t.Errorf("%s: %d copies have crossed, want %d; %d are pending", name, c.crossed, test.copies, pending)
			}
		})
	}
}

func TestReceiptIsNotDelivered(t *testing.T) {
	b, countSent := newTestBroadcaster()
	if _, deliver := b.Receive(pack(id{}.with(receipt), []byte("1"))); deliver || countSent() > 0 {
		t.Errorf("a receipt that nobody expects is forwarded %d times; delivered: %v", countSent(), deliver)
	}
}

func TestOnlyFirstSenderGetsReceipt(t *testing.T) {
	members := peers(100)
	first := members[42]
	message := id{1}.from(first.Name).with(entering)
	if got, ok := message.firstSender(members); !ok || got != first {
		t.Errorf("the first sender is %v (%v), want %v", got, ok, first)
	}
	for name, members := range map[string][]swim.Peer{"unknown": members[:42], "ambiguous": {first, first}} {
		if got, ok := message.firstSender(members); ok {
			t.Errorf("the sender is %s, but %v gets the receipt", name, got)
		}
	}
}

// A member on which large broadcasts are disabled passes each copy to its
// application, which removes HeaderSize bytes. Also, a longer header would
// not leave room for a message of the maximum size.
func TestAllCopiesHaveTheSameHeaderSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sender := newTwoZones(nil).nodes["0"]
		sender.Send = func(_ context.Context, to swim.Peer, msg []byte) error {
			if body := msg[HeaderSize:]; string(body) != zonedText {
				t.Errorf("member %s receives %q, want %q", to.Name, body, zonedText)
			}
			return nil
		}
		sender.Broadcast([]byte(zonedText))
		time.Sleep(time.Minute)
	})
}
