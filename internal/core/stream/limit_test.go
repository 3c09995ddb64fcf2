package stream

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// All slots in this test are in use. Each new stream must evict the one whose
// peer has the longest delay, but none that sends fast or is being answered.
func TestSlowestStreamIsEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := Slots{Limit: 5}
		// open opens a stream whose peer has sent the given number of bytes.
		open := func(bytes int64) *Progress {
			conn, other := net.Pipe()
			t.Cleanup(func() { conn.Close(); other.Close() })
			p := NewProgress(conn)
			if !s.Enter(p) {
				t.Fatal("no slot")
			}
			p.received.Add(bytes)
			return p
		}
		answered, kept, fast, slow := open(100), open(100), open(1<<20), open(100)
		answered.Complete()
		kept.Complete()
		time.Sleep(time.Second)
		silent := open(0)
		time.Sleep(time.Second)
		kept.begin(time.Now()) // its message was answered, and it waits for another one
		time.Sleep(time.Second)
		slow.received.Add(100)
		for _, c := range []struct {
			desc string
			late *Progress
		}{
			{"a stream that has sent 200 bytes in 3 s", slow},
			{"a stream that has sent nothing for 2 s", silent},
			{"a stream that has waited for another message for 1 s", kept},
		} {
			open(0).Complete() // the new stream is being answered, so it cannot be evicted
			if !c.late.isEvicted() {
				t.Errorf("%s must be evicted", c.desc)
			}
		}
		if s.Enter(NewProgress(nil)) || fast.isEvicted() || answered.isEvicted() || s.Len() != 5 {
			t.Error("a stream that sends fast, or is being answered, must not be evicted")
		}
		s.Leave(fast)
		young := open(0)
		time.Sleep(slotGrace - 1)
		if s.Enter(NewProgress(nil)) {
			t.Error("a new stream must have time to send its message")
		}
		time.Sleep(time.Nanosecond)
		if open(0); !young.isEvicted() {
			t.Error("a stream that has sent nothing for slotGrace must be evicted")
		}
	})
}
