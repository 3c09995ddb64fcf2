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

// recordedRequest returns a request that "n0" of a released version has sent to
// "n1".
func recordedRequest(t *testing.T, commit, name string) []byte {
	var recorded map[string]string
	content, err := os.ReadFile("../../core/wire/testdata/messages-" + commit + ".json")
	if err == nil {
		err = json.Unmarshal(content, &recorded)
	}
	if err != nil {
		t.Fatal(err)
	}
	request, err := hex.DecodeString(recorded[name])
	if err != nil {
		t.Fatal(err)
	}
	return request
}

// pushPullWith sends a request to a new node "n1", and returns its response.
func pushPullWith(t *testing.T, delegate memberlist.Delegate, request []byte) *wire.State {
	bed := testbed.New(t)
	old := bed.Transport("n0")
	defer old.Shutdown()
	bed.Create(bed.LANConfig("n1"), func(c *memberlist.Config) { c.Delegate = delegate })
	conn, err := old.DialTimeout(bed.Addr("n1"), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write(request); err != nil {
		t.Fatal(err)
	}
	reader := wire.NewStreamReader(conn, func(int) error { return nil })
	if typ, _, err := reader.Next(wire.StreamFrame{}); typ != wire.TypePushPull || err != nil {
		t.Fatalf("the response has the type %v, %v", typ, err)
	}
	response, err := reader.PushPull()
	if err != nil {
		t.Fatal(err)
	}
	return response
}

// A member of 0.6.0 exits when it has the response, so its state must be merged
// by then.
func TestHandoverOf060IsMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		heir := new(slowHeir)
		pushPullWith(t, heir, recordedRequest(t, "0c491e49", "handover"))
		if got := string(heir.LocalState(false)); got != "the state of n0" {
			t.Errorf("at the response, the state is %q", got)
		}
	})
}

// A new member of 0.7.0 pulls the writes that were made during its join.
func TestPullOf070IsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seed := new(slowHeir)
		seed.state.Store("the state of n1")
		if got := pushPullWith(t, seed, recordedRequest(t, "91306367", "pull")).User; string(got) != "the state of n1" {
			t.Errorf("the response has the state %q", got)
		}
	})
}
