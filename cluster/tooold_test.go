package cluster

import (
	"bytes"
	"errors"
	"log"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/protocol"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// answeringMember is a member "n0" that answers each message of one kind with the
// same message.
type answeringMember struct {
	*recordedMember
	kind   byte
	answer []byte
}

func (a *answeringMember) NotifyMsg(msg []byte) {
	if msg[recordedKindAt] != a.kind {
		return
	}
	for _, m := range a.list.Members() {
		if m.Name == "n1" {
			_ = a.list.SendBestEffort(m, a.answer)
		}
	}
}

// startBeside starts a node whose seed answers the messages of one kind. It returns
// the node's log, and the result of Start.
func startBeside(t *testing.T, kind byte, answer func(*recordedMember) []byte) (logged string, err error) {
	var text bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		net, seed := testbed.Network(t), &answeringMember{recordedMember: &recordedMember{t: t}, kind: kind}
		seed.load("testdata/messages-too-old.json")
		seed.answer = answer(seed.recordedMember)
		conf := net.Config("n0")
		conf.Delegate = seed
		seed.list, err = memberlist.Create(conf)
		seed.check(err)
		defer seed.list.Shutdown()
		time.Sleep(15 * time.Second) // to the time of the recording

		conf = net.Config("n1")
		conf.Slog, conf.LogOutput, conf.Logger = nil, nil, log.New(&text, "", 0)
		n := New(conf, Options{Seeds: fixedSeeds(net.Addr("n0"))})
		defer n.Close()
		OpenMap[string](n, "prices")
		err = n.Start(t.Context())
	})
	return text.String(), err
}

// Such a member has data, but looks like one that does not use this package.
func TestStartFailsBesideTooOldMember(t *testing.T) {
	t.Parallel()
	for name, kind := range map[string]byte{"answer to a probe": protocol.KindProbe, "announcement": protocol.KindSummary} {
		logged, err := startBeside(t, kind, func(r *recordedMember) []byte { return r.decode(name) })
		if !errors.Is(err, errTooOld) || !strings.Contains(err.Error(), `"n0"`) {
			t.Errorf("%s: Start returns %v", name, err)
		}
		if !strings.Contains(logged, "too old") {
			t.Errorf("%s: the log does not name the cause:\n%s", name, logged)
		}
	}
}

// Current members send probes, too.
func TestProbeIsIgnored(t *testing.T) {
	t.Parallel()
	logged, err := startBeside(t, protocol.KindProbe, func(*recordedMember) []byte { return format.EncodeProbe("n0") })
	if err != nil || strings.Contains(logged, "too old") || strings.Contains(logged, "dropped") {
		t.Errorf("Start returns %v, with the log:\n%s", err, logged)
	}
}
