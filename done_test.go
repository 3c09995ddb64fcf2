package memberlist_test

import (
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/test/nodetest"
)

// TestDone checks that the channel is closed by Shutdown, but not by Leave.
func TestDone(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("a")
		if err := m.Leave(time.Second); err != nil {
			t.Fatal(err)
		}
		select {
		case <-m.Done():
			t.Error("the channel is closed after Leave")
		default:
		}
		go m.Shutdown()
		<-m.Done()
		if new(Memberlist).Done() != nil || new(Memberlist).Logger() == nil {
			t.Error("the zero value has a wrong channel or logger")
		}
	})
}
