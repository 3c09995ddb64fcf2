package outboxtest

// This file checks the writes that the first call of Leave does not cover.

import (
	"errors"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
)

// beforeLastWrites are the two ways in which Shutdown gets writes without a Leave.
var beforeLastWrites = map[string]func(*store) error{
	"without Leave": func(*store) error { return nil },
	"after Leave":   func(s *store) error { return s.node.Leave(5 * time.Second) },
}

// shutDown stops a member without Leave, and fails the test if that exceeds limit.
func (c *cluster) shutDown(s *store, limit time.Duration) {
	c.t.Helper()
	begun := time.Now()
	if err := s.node.Shutdown(); err != nil || time.Since(begun) > limit {
		c.t.Errorf("Shutdown returns %v after %v, want nil within %v", err, time.Since(begun), limit)
	}
}

func TestShutdownSavesOrWarns(t *testing.T) {
	for name, before := range beforeLastWrites {
		t.Run(name, func(t *testing.T) {
			for _, isCutOff := range []bool{false, true} {
				play(t, func(c *cluster) {
					c.grow(3)
					writer := c.stores[0]
					if err := before(writer); err != nil {
						c.t.Fatal(err)
					}
					if isCutOff {
						c.Partition([]string{writer.name})
					}
					writes := append(c.put(writer, 20, small), c.put(writer, 20, large)...)
					if c.shutDown(writer, 500*time.Millisecond); writer.hasWarned() != isCutOff {
						c.t.Errorf("cut off: %t, it logs:\n%s", isCutOff, writer.log.String())
					}
					if !isCutOff {
						c.wantWithin(aboutASecond, writes, c.stores[1:])
					}
				})
			}
		})
	}
}

// The members stop one after another, as at the end of a test.
func TestSavedWritesDoNotDelayShutdown(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(3)
		for _, s := range c.stores {
			c.wantWithin(aboutASecond, c.put(s, 1, large), c.stores)
		}
		for _, s := range c.stores {
			if c.shutDown(s, 0); s.hasWarned() {
				c.t.Errorf("%s logs:\n%s", s.name, s.log.String())
			}
		}
	})
}

// A signal handler and a deferred call may both call Leave, and only one be checked.
func TestEachLeaveReturnsErrUnsaved(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(3)
		writer := c.stores[0]
		c.Partition([]string{writer.name})
		c.put(writer, 1, small)
		for call := range 2 {
			if err := writer.node.Leave(5 * time.Second); !errors.Is(err, memberlist.ErrUnsaved) {
				c.t.Errorf("call %d returns %v", call+1, err)
			}
		}
		c.Heal()
		c.Join(writer.node, c.stores[1].name)
		time.Sleep(time.Second)
		c.leave(writer) // the join has saved the write
	})
}
