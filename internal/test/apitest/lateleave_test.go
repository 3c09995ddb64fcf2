package apitest

// This file checks LeaveContext with a context that is done before the call.

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A lateLeaver is a member of three that replicate a set of words.
type lateLeaver struct {
	*testbed.Bed
	t      *testing.T
	node   *memberlist.Memberlist
	log    nodetest.SafeBuffer
	send   func(word string)
	own    wordSet
	others wordSet // of both other members together
}

type wordSet struct{ sync.Map }

func (w *wordSet) merge(words []byte) {
	for word := range strings.FieldsSeq(string(words)) {
		w.Store(word, true)
	}
}

func (w *wordSet) all() (words []string) {
	for word := range w.Range {
		words = append(words, word.(string))
	}
	return words
}

func (w *wordSet) app() *nodetest.App {
	return &nodetest.App{
		Msg:        w.merge,
		MergeState: func(state []byte, _ bool) { w.merge(state) },
		State:      func(bool) []byte { return []byte(strings.Join(w.all(), " ")) },
	}
}

// withLateLeavers runs a test with an Outbox, and with a TransmitLimitedQueue.
func withLateLeavers(t *testing.T, test func(*lateLeaver)) {
	for _, sender := range []string{"Outbox", "queue"} {
		t.Run(sender, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &lateLeaver{Bed: testbed.New(t), t: t}
				l.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
				l.node = l.Create(l.LANConfig("a"), func(c *memberlist.Config) {
					app := l.own.app()
					c.Delegate, c.LogOutput = app, &l.log
					if sender == "Outbox" {
						c.Outbox = new(memberlist.Outbox)
						l.send = func(word string) { c.Outbox.Put(word, []byte(word)) }
						return
					}
					queue := new(memberlist.TransmitLimitedQueue)
					app.Broadcasts = queue.GetBroadcasts
					l.send = func(word string) { queue.QueueBroadcast(lastWords(word)) }
				})
				for _, host := range []string{"b", "c"} {
					l.Join(l.Create(l.LANConfig(host), func(c *memberlist.Config) { c.Delegate = l.others.app() }), "a")
				}
				time.Sleep(10 * time.Second)
				test(l)
			})
		})
	}
}

func (l *lateLeaver) write(count, size int) {
	for i := range count {
		word := fmt.Sprintf("%0*d", size, i)
		l.own.Store(word, true)
		l.send(word)
	}
}

// leave leaves with a canceled context, and shuts down. It fails the test if that
// takes longer than limit.
func (l *lateLeaver) leave(limit time.Duration) (hasWarned bool) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	begun := time.Now()
	if err := l.node.LeaveContext(ctx); !errors.Is(err, context.Canceled) || time.Since(begun) > limit {
		l.t.Errorf("LeaveContext returns %v after %v, want the context's error within %v", err, time.Since(begun), limit)
	}
	l.Stop("a")
	time.Sleep(time.Second)
	return strings.Contains(l.log.String(), "may be lost")
}

func TestLateLeaveSavesLastWrites(t *testing.T) {
	for name, c := range map[string]struct{ count, size int }{"large": {1, 3000}, "burst": {1000, 100}} {
		t.Run(name, func(t *testing.T) {
			withLateLeavers(t, func(l *lateLeaver) {
				l.write(c.count, c.size)
				hasWarned := l.leave(210 * time.Millisecond)
				if saved := len(l.others.all()); saved != c.count || hasWarned {
					l.t.Errorf("%d of %d writes are saved, and the log is:\n%s", saved, c.count, &l.log)
				}
				l.WantComplete(0)
			})
		})
	}
}

// Gossip is not acknowledged, so the node must wait for an answer to its leave
// before it warns. With some seeds, the ack of a probe makes that unnecessary.
func TestLateLeaveDoesNotWarnAfterSmallWrite(t *testing.T) {
	longtest.ForEachSeed(t, 10, func(t *testing.T, _ uint64) {
		withLateLeavers(t, func(l *lateLeaver) {
			l.write(1, 20)
			hasWarned := l.leave(210 * time.Millisecond)
			if saved := l.others.all(); len(saved) != 1 || hasWarned {
				l.t.Errorf("the others have %q, and the log is:\n%s", saved, &l.log)
			}
		})
	})
}

func TestLateLeaveWarnsWhileCutOff(t *testing.T) {
	withLateLeavers(t, func(l *lateLeaver) {
		l.Partition([]string{"a"})
		l.write(1, 20)
		if !l.leave(400 * time.Millisecond) {
			l.t.Errorf("the write is lost without a warning:\n%s", &l.log)
		}
	})
}

// A quiet node has nothing to lose, even if no member answers its leave.
func TestLateLeaveOfQuietNode(t *testing.T) {
	for _, isCutOff := range []bool{false, true} {
		withLateLeavers(t, func(l *lateLeaver) {
			l.write(1, 20)
			time.Sleep(10 * time.Second)
			if isCutOff {
				l.Partition([]string{"a"})
			}
			if l.leave(0) {
				l.t.Errorf("a quiet node warns:\n%s", &l.log)
			}
		})
	}
}
