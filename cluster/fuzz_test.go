package cluster

import (
	"context"
	"encoding/binary"
	"io"
	"testing"

	"github.com/memberlist/memberlist"
)

func FuzzRequest(f *testing.F)  { fuzzRPC(f, kindRequest) }
func FuzzResponse(f *testing.F) { fuzzRPC(f, kindResponse) }

// fuzzRPC passes an arbitrary request or response to a node twice, as if the
// network had duplicated it. The handler must run at most once, and the node
// must store at most one request.
func fuzzRPC(f *testing.F, kind byte) {
	senderAndID := binary.LittleEndian.AppendUint64(appendString(nil, "from"), 7)
	f.Add(appendString(appendString(senderAndID, "echo"), "data"))
	f.Add(appendString(append(senderAndID, statusOK), "data"))
	f.Add(appendString(append(senderAndID, statusError), "text"))
	f.Fuzz(func(t *testing.T, body []byte) {
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.LogOutput = "self", io.Discard
		n := New(conf, Options{})
		defer n.Close()
		runs := make(chan string, 2)
		if err := n.rpc.handle("echo", func(_ context.Context, _ string, data []byte) ([]byte, error) {
			runs <- string(data)
			return data, nil
		}); err != nil {
			t.Fatal(err)
		}
		id, c := n.rpc.begin("from") // a call for which a response may arrive
		defer n.rpc.forget(id)
		msg := append([]byte{kind}, body...)
		n.receive(msg)
		n.receive(msg)
		n.tasks.wait()
		n.rpc.mu.Lock()
		requests := len(n.rpc.requests)
		n.rpc.mu.Unlock()
		if requests > 1 || len(c.done) > 1 || kind == kindResponse && requests > 0 {
			t.Errorf("%d requests are known, %d responses were received", requests, len(c.done))
		}
		if requests == 1 {
			if data := <-runs; len(data) > len(body) {
				t.Errorf("the handler received %d bytes of a message of %d", len(data), len(body))
			}
		}
		if len(runs) > 0 {
			t.Error("the handler ran twice")
		}
	})
}
