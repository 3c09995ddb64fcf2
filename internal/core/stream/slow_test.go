package stream_test

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// The sender knows nothing about the receiver's features.
func TestSendAckedOverSlowLine(t *testing.T) {
	const size = 200_000 // fits into the socket buffer
	for name, test := range map[string]struct {
		bandwidth int64
		isCut     bool
		arrives   bool
	}{
		"slower than TCPTimeout": {bandwidth: 100_000, arrives: true},
		"trickle":                {bandwidth: 8_000},
		"cut":                    {bandwidth: 100_000, isCut: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network, received := testbed.Network(t), make(chan []byte, 1)
				m := createOn(t, network, "m", &App{Msg: func(b []byte) { received <- b }})
				z := createOn(t, network, "z", &App{})
				network.SetLine("m", memberlisttest.Line{Down: test.bandwidth})
				result := make(chan error)
				go func() {
					result <- Streams(z).SendAcked(t.Context(), swim.Peer{Name: "m", Addr: Self(m).Addr}, RandomBytes(size), wire.Uncompressed)
				}()

				time.Sleep(5 * time.Second)
				if got := Streams(m).StreamSlots.Receiving(); got < 3*time.Second {
					t.Errorf("after 5s, the message has been arriving for %v", got)
				}
				if test.isCut {
					network.Partition([]string{"m"})
				}
				err := <-result
				synctest.Wait()
				if (err == nil) != test.arrives || (len(received) == 1) != test.arrives {
					t.Errorf("SendAcked returns %v, and %d messages have arrived", err, len(received))
				}
				if got := Streams(m).StreamSlots.Receiving(); got != 0 {
					t.Errorf("afterwards, a message has been arriving for %v", got)
				}
			})
		})
	}
}

func createOn(t *testing.T, network *memberlisttest.Network, name string, app *App) *Memberlist {
	conf := DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, network.Transport(name), io.Discard
	app.Install(conf)
	m, err := Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Shutdown() })
	return m
}
