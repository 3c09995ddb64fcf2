package apitest

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// slowHeir is a Delegate whose state is the last one that it has merged, which
// takes a second.
type slowHeir struct{ state atomic.Value }

func (h *slowHeir) NodeMeta(int) []byte             { return nil }
func (h *slowHeir) NotifyMsg([]byte)                {}
func (h *slowHeir) GetBroadcasts(int, int) [][]byte { return nil }

func (h *slowHeir) LocalState(bool) []byte {
	state, _ := h.state.Load().(string)
	return []byte(state)
}

func (h *slowHeir) MergeRemoteState(state []byte, _ bool) {
	time.Sleep(time.Second)
	h.state.Store(string(state))
}

// recordedHandover returns the request with which "n0" of version 0.6.0 has
// handed its state over to "n1".
func recordedHandover(t *testing.T) []byte {
	var recorded struct{ Handover string }
	content, err := os.ReadFile("../../core/wire/testdata/messages-0c491e49.json")
	if err == nil {
		err = json.Unmarshal(content, &recorded)
	}
	if err != nil {
		t.Fatal(err)
	}
	request, err := hex.DecodeString(recorded.Handover)
	if err != nil {
		t.Fatal(err)
	}
	return request
}

// A member of 0.6.0 exits when it has the response, so its state must be merged
// by then.
func TestHandoverOf060IsMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bed, heir := testbed.New(t), new(slowHeir)
		old := bed.Transport("n0")
		defer old.Shutdown()
		bed.Create(bed.LANConfig("n1"), func(c *memberlist.Config) { c.Delegate = heir })
		conn, err := old.DialTimeout(bed.Addr("n1"), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Write(recordedHandover(t)); err != nil {
			t.Fatal(err)
		}
		response := wire.NewStreamReader(conn, func(int) error { return nil })
		if typ, _, err := response.Next(wire.StreamFrame{}); typ != wire.TypePushPull || err != nil {
			t.Errorf("the response has the type %v, %v", typ, err)
		}
		if got := string(heir.LocalState(false)); got != "the state of n0" {
			t.Errorf("at the response, the state is %q", got)
		}
	})
}
