package apitest

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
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

// recordedMessage returns a request that "n0" has sent to "n1", or the
// response. The last release sends the same bytes.
func recordedMessage(t *testing.T, name string) []byte {
	var recorded map[string]string
	content, err := os.ReadFile("../../core/wire/testdata/messages-ee44d52f.json")
	if err == nil {
		err = json.Unmarshal(content, &recorded)
	}
	if err != nil {
		t.Fatal(err)
	}
	message, err := hex.DecodeString(recorded[name])
	if err != nil {
		t.Fatal(err)
	}
	return message
}

// pushPullWith sends a request to a lone node "n1" of some age, and returns its
// response.
func pushPullWith(t *testing.T, delegate memberlist.Delegate, age time.Duration, request []byte) *wire.State {
	bed := testbed.New(t)
	old := bed.Transport("n0")
	defer old.Shutdown()
	bed.Create(bed.LANConfig("n1"), func(c *memberlist.Config) { c.Delegate = delegate })
	time.Sleep(age)
	conn, err := old.DialTimeout(bed.Addr("n1"), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write(request); err != nil {
		t.Fatal(err)
	}
	response, err := readPushPull(conn)
	if err != nil {
		t.Fatal(err)
	}
	return response
}

func readPushPull(conn net.Conn) (*wire.State, error) {
	reader := wire.NewStreamReader(conn, func(int) error { return nil })
	if typ, _, err := reader.Next(wire.StreamFrame{}); typ != wire.TypePushPull || err != nil {
		return nil, fmt.Errorf("the message has the type %v, %v", typ, err)
	}
	return reader.PushPull()
}

// A leaving member exits when it has the response, so its state must be merged
// by then.
func TestRecordedHandoverIsMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		heir := new(slowHeir)
		pushPullWith(t, heir, 0, recordedMessage(t, "handover"))
		if got := string(heir.LocalState(false)); got != "the state of n0" {
			t.Errorf("at the response, the state is %q", got)
		}
	})
}

// A new member pulls the writes that were made during its join.
func TestRecordedPullIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seed := new(slowHeir)
		seed.state.Store("the state of n1")
		if got := pushPullWith(t, seed, 0, recordedMessage(t, "pull")).User; string(got) != "the state of n1" {
			t.Errorf("the response has the state %q", got)
		}
	})
}

// A new member asks whether a node has the state. It recognizes the node
// by its row.
func TestRecordedQuestionIsAnswered(t *testing.T) {
	for _, test := range []struct {
		name     string
		delegate memberlist.Delegate
		age      time.Duration
		hasState bool
	}{
		{"new", new(slowHeir), 0, false},
		{"ready", new(slowHeir), time.Minute, true},
		{"ready without a Delegate", nil, time.Minute, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			got := pushPullWith(t, test.delegate, test.age, recordedMessage(t, "question"))
			if hasState := got.Features&wire.FeatureNoState == 0; hasState != test.hasState || len(got.Rows) != 1 || got.Rows[0].Name != "n1" {
				t.Errorf("a node that is %s answers %+v", test.name, got)
			}
		})
	}
}

// A strict seed starts a cluster only if the other seed answers that it lacks the
// state.
func TestRecordedAnswersAreUnderstood(t *testing.T) {
	for answer, mayStart := range map[string]bool{"lacks": true, "expects": false, "holds": false, "founded": false} {
		synctest.Test(t, func(t *testing.T) {
			bed := testbed.New(t)
			n0 := bed.Create(bed.LANConfig("n0"), func(c *memberlist.Config) { c.Delegate, c.StrictBootstrap = new(slowHeir), true })
			go answerQuestions(t, bed.Transport("n1"), recordedMessage(t, "answer: "+answer))
			go discover.Run(t.Context(), n0, discover.Static(bed.Addr("n0"), bed.Addr("n1")))
			time.Sleep(3 * time.Minute)
			if err := n0.CheckReady(); (err == nil) != mayStart {
				t.Errorf("after the answer %q, CheckReady returns %v", answer, err)
			}
		})
	}
}

// answerQuestions answers each question until the test ends. It closes all other
// streams, so the other node cannot load a state.
func answerQuestions(t *testing.T, transport memberlist.Transport, answer []byte) {
	for {
		select {
		case conn := <-transport.StreamCh():
			if request, err := readPushPull(conn); err == nil && len(request.Rows) == 0 {
				_, _ = conn.Write(answer) // the other node asks again
			}
			conn.Close()
		case <-t.Context().Done():
			return
		}
	}
}
