package packet

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// carrierTest is an Endpoint whose carriers wait for the test.
type carrierTest struct {
	*Endpoint
	t        *testing.T
	carriers []*Carrier

	mu    sync.Mutex
	sizes []int // of the written packets
}

func newCarrierTest(t *testing.T) *carrierTest {
	c := &carrierTest{t: t}
	c.Endpoint = newTestEndpoint(t, Options{
		Direct: true, WantsCarriers: func() bool { return true },
		Piggyback: func(carrier *Carrier) { c.carriers = append(c.carriers, carrier) },
		Writer: writeFunc(func(b []byte, _ swim.Peer) error {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.sizes = append(c.sizes, len(b))
			return nil
		}),
	})
	return c
}

func (c *carrierTest) wantSizes(want ...int) {
	c.t.Helper()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.sizes, want) {
		c.t.Errorf("the packets have %d bytes, want %d", c.sizes, want)
	}
	c.sizes = nil
}

// messageOf returns a packet with a message of one byte.
func messageOf(t wire.Type) *swim.Packet { return packetTo(peer(1), string([]byte{byte(t)})) }

func TestOnlyPingsAndAcksToMembersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCarrierTest(t)
		toStranger := messageOf(wire.TypeAck)
		toStranger.NoPiggyback = true
		c.Send(toStranger)
		c.Send(messageOf(wire.TypeDead))
		c.wantSizes(1, 1)
		c.Send(messageOf(wire.TypePing))
		c.Send(messageOf(wire.TypeAck))
		c.wantSizes()
	})
}

func TestCarrierFillsItsPacket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCarrierTest(t)
		c.Send(messageOf(wire.TypePing))
		longest := c.carriers[0].Room() - 1 // the type byte
		c.carriers[0].Send([][]byte{make([]byte, longest), make([]byte, 10)})
		time.Sleep(time.Second)
		c.wantSizes(c.Size, 11)
	})
}

func TestLateBroadcastsFollowTheirCarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCarrierTest(t)
		c.Send(messageOf(wire.TypeAck))
		time.Sleep(payloadTimeout)
		c.wantSizes(1)
		c.carriers[0].Send([][]byte{make([]byte, 10)})
		c.wantSizes(11)
	})
}
