package engine

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/memberlist/memberlist/internal/util/logging"
)

// Two members answer one probe only by stream, and the next probe by packet.
// This is normal packet loss. The node must not warn that UDP is blocked or
// that its address is wrong.
func TestLostPacketsAreNoCause(t *testing.T) {
	var log bytes.Buffer
	r := NewReach(logging.NewLimiter(slog.New(slog.NewTextHandler(&log, nil))))
	for range 10 {
		r.Pinged()
		r.StreamOnly("a", "", false, false)
		r.StreamOnly("b", "", false, false)
		r.Answered("b")
		r.Answered("a")
	}
	if log.Len() > 0 {
		t.Errorf("logged %s", log.String())
	}
}
