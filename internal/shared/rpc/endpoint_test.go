package rpc

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/logging"
	"github.com/memberlist/memberlist/internal/wire"
)

// network delivers each message at once to the endpoint with its name.
type network map[string]*Endpoint

func (n network) IsMember(name string) bool { return n[name] != nil }

func (n network) Send(to string, msg []byte) {
	if e := n[to]; e != nil {
		e.Receive([]byte(strings.TrimPrefix(string(msg), wire.SharedDataPrefix)))
	}
}

func (n network) Stream(_ context.Context, to string, msg []byte) error {
	n.Send(to, msg)
	return nil
}

// process is that of all endpoints in the tests.
const process = 7

// add adds an endpoint, and returns how often it has handled the query "echo".
func (n network) add(name string) (runs *atomic.Int32) {
	runs = new(atomic.Int32)
	n[name] = New(Options{
		Self: name, Process: process, Uptime: func() time.Duration { return time.Hour }, Closing: context.Background(),
		Network: n, Log: logging.NewLimiter(slog.New(slog.DiscardHandler)), Dropped: func() {},
		TakesPacket: func(_ []byte, reliable bool) bool { return !reliable },
	})
	n[name].Handle("echo", 256, func(_ context.Context, _ string, value []byte) ([]byte, error) {
		runs.Add(1)
		return value, nil
	})
	return runs
}

// sendEcho delivers a request to the endpoint "a", and waits for its handler.
func (n network) sendEcho(id messageID) {
	n.Send("a", request{query: "echo", process: process}.append(header{kindRequest, id}.append(nil)))
	synctest.Wait()
}

// While a process is suspended for longer than RequestTTL, a copy of an earlier
// request waits in a buffer, behind a new request.
func TestRequestsAfterSuspension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := network{}
		runs := n.add("a")
		n.sendEcho(messageID{"b", 1})
		time.Sleep(2 * RequestTTL)
		n.sendEcho(messageID{"b", 2})
		n.sendEcho(messageID{"b", 1})
		if runs.Load() != 2 {
			t.Errorf("the handler ran %d times for 2 requests", runs.Load())
		}
		for number := range uint64(100) {
			time.Sleep(time.Second)
			n.sendEcho(messageID{"b", 10 + number})
		}
		if kept := n["a"].history.records.Len(); kept > 32 {
			t.Errorf("%d requests are remembered, want those of 30 seconds", kept)
		}
	})
}

// The sender of each request is remembered, so a forged name must not be long.
func TestRequestOfLongNameIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := network{}
		runs := n.add("a")
		for want, length := range []int{256, 255} {
			n.sendEcho(messageID{strings.Repeat("x", length), 1})
			if got := int(runs.Load()); got != want {
				t.Errorf("name of %d bytes: the handler has run %d times, want %d", length, got, want)
			}
		}
	})
}

// The comment of cluster.Query has this limit.
func TestRequestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := network{}
		n.add("a")
		n.add("b")
		for number := range uint64(262_144 - 1) { // real calls would take many seconds
			n["a"].history.add(time.Now(), messageID{"other", number})
		}
		for i, test := range []struct {
			pause time.Duration
			want  error
		}{{0, nil}, {0, context.DeadlineExceeded}, {15 * time.Second, nil}} { // the last call begins 5 seconds before there is room
			time.Sleep(test.pause)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			if _, err := n["b"].Call(ctx, "a", process, "echo", nil); !errors.Is(err, test.want) {
				t.Errorf("call %d: %v, want %v", i, err, test.want)
			}
			cancel()
		}
	})
}

// Above the limit, the responses that were ready first are discarded, not those
// to the oldest requests.
func TestDiscardedResponses(t *testing.T) {
	var h history
	var records []*record
	for number := range uint64(22) {
		records = append(records, h.add(time.Now(), messageID{"b", number}))
	}
	slow, fast := records[0], records[1:]
	for _, r := range fast {
		h.keepResponse(r, make([]byte, MaxValue))
	}
	h.keepResponse(slow, make([]byte, MaxValue))
	for i, r := range append(fast, slow) {
		if kept, want := r.response != nil, i >= 22-16; kept != want {
			t.Errorf("response %d is kept: %v, want %v", i, kept, want)
		}
	}
	if h.responseBytes != maxResponseBytes {
		t.Errorf("%d bytes are kept, want %d", h.responseBytes, maxResponseBytes)
	}
}

func FuzzRequest(f *testing.F)  { fuzzReceive(f, kindRequest) }
func FuzzResponse(f *testing.F) { fuzzReceive(f, kindResponse) }

// fuzzReceive passes a message to an endpoint twice, as if the network had
// duplicated it. The handler must run once for each request that is remembered.
func fuzzReceive(f *testing.F, kind byte) {
	head := func() []byte { return header{kind, messageID{"b", 1}}.append(nil)[len(wire.SharedDataPrefix)+1:] }
	f.Add(request{query: "echo", value: []byte("data"), process: process}.append(head()))
	f.Add(response{statusOK, []byte("data")}.append(head()))
	f.Add(response{statusError, []byte("text")}.append(head()))
	f.Fuzz(func(t *testing.T, body []byte) {
		synctest.Test(t, func(t *testing.T) {
			n := network{}
			runs, e := n.add("a"), n["a"]
			e.lastNumber = 0
			_, c := e.begin("b") // a call for which a response may arrive
			msg := append([]byte{kind}, body...)
			e.Receive(msg)
			e.Receive(msg)
			synctest.Wait()
			requests := e.history.records.Len()
			if requests > 1 || int(runs.Load()) != requests || kind == kindResponse && requests > 0 || kind == kindRequest && len(c.done) > 0 {
				t.Errorf("%d requests are known, the handler ran %d times, %d responses were received", requests, runs.Load(), len(c.done))
			}
			if e.history.responseBytes > 2*len(msg)+64 {
				t.Errorf("a message of %d bytes has a response of %d", len(msg), e.history.responseBytes)
			}
		})
	})
}
