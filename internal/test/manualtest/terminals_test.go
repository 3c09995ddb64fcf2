package manualtest

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// The members have the settings of examples/words. TestReadmeProgram in
// examples runs that program itself, but in real time, so it checks no duration.
func TestTwoTerminalsAreReadyAfterTenSeconds(t *testing.T) {
	for _, pause := range []time.Duration{0, 3 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			network := testbed.Network(t)
			a := startTerminal(t, network, "a")
			time.Sleep(pause)
			b := startTerminal(t, network, "b")
			time.Sleep(max(10*time.Second-pause, 0) + 2*time.Second)
			if errA, errB := a.CheckReady(), b.CheckReady(); errA != nil || errB != nil {
				t.Errorf("b has started %v after a, and they still wait: %v; %v", pause, errA, errB)
			}
		})
	}
}

func startTerminal(t *testing.T, network *memberlisttest.Network, name string) *memberlist.Memberlist {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, network.Transport(name), io.Discard
	conf.Label, conf.Delegate = "words", new(blobMember)
	list, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { list.Shutdown() })
	go discover.Run(t.Context(), list, discover.Static(network.Addr("a"), network.Addr("b")))
	return list
}
