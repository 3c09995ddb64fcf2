package stream_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/stream"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

const tcpTimeout = 10 * time.Second

// joinReference starts a node that knows the receiver as hashicorp/memberlist. The
// later streams of the node pass through wrap.
func joinReference(env *Env, wrap func(net.Conn) net.Conn) (sender *Memberlist, receiver *Node) {
	var hasJoined atomic.Bool
	sender = env.Create("z", NoTimers, func(c *Config) { c.TCPTimeout = tcpTimeout }, Intercept(&Interceptor{Dial: func(Address, time.Duration) (net.Conn, bool, error) {
		ours, theirs := net.Pipe()
		go referenceStream(theirs, func() {})
		if hasJoined.Swap(true) {
			ours = wrap(ours)
		}
		return ours, true, nil
	}}))
	receiver = NodeAt(env.SilentAddr("m"), "m")
	if _, err := sender.Join([]string{receiver.Address()}); err != nil {
		env.T.Fatal(err)
	}
	return sender, receiver
}

func TestBurstToTheReferenceDoesNotWait(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const dialTime = time.Second
		sender, to := joinReference(env, func(c net.Conn) net.Conn { time.Sleep(dialTime); return c })
		var calls sync.WaitGroup
		begun := time.Now()
		for range stream.MaxSending + 1 {
			calls.Go(func() {
				if err := sender.SendReliable(to, []byte("x")); err != nil {
					t.Error(err)
				}
			})
		}
		if calls.Wait(); time.Since(begun) != dialTime {
			t.Errorf("the calls take %v, want the %v of one dial", time.Since(begun), dialTime)
		}
	})
}

// A flushingConn takes some time in Close, to send what it has buffered.
type flushingConn struct {
	net.Conn
	takes time.Duration
}

func (c flushingConn) Close() error {
	time.Sleep(c.takes)
	return c.Conn.Close()
}

// The program may exit after SendReliable, and lose what its transport still holds.
func TestUnackedMessageWaitsForClose(t *testing.T) {
	for name, c := range map[string]struct{ closing, context, want time.Duration }{
		"until it returns":  {time.Second, time.Hour, time.Second},
		"until ctx is done": {time.Minute, time.Second, time.Second},
		"until TCPTimeout":  {time.Minute, time.Hour, tcpTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				sender, to := joinReference(env, func(conn net.Conn) net.Conn { return flushingConn{conn, c.closing} })
				ctx, cancel := context.WithTimeout(t.Context(), c.context)
				defer cancel()
				begun := time.Now()
				if err := sender.SendReliableContext(ctx, to, []byte("x")); err != nil || time.Since(begun) != c.want {
					t.Errorf("the call returns %v after %v, want nil after %v", err, time.Since(begun), c.want)
				}
				time.Sleep(c.closing)
			})
		})
	}
}

// An unsentConn sends nothing until Close, which takes some time before it does.
type unsentConn struct {
	net.Conn
	takes  time.Duration
	unsent []byte
}

func (c *unsentConn) Write(b []byte) (int, error) {
	c.unsent = append(c.unsent, b...)
	return len(b), nil
}

func (c *unsentConn) Close() error {
	time.Sleep(c.takes)
	c.Conn.SetWriteDeadline(time.Time{})
	c.Conn.Write(c.unsent)
	return c.Conn.Close()
}

// Only a ping shows that the receiver of a first message will not acknowledge it.
func TestFirstMessageToTheReferenceWaitsForClose(t *testing.T) {
	const untilPing = 10 * time.Millisecond
	for name, c := range map[string]struct{ closing, context, want time.Duration }{
		"not if it is quick": {0, time.Hour, untilPing},
		"until it returns":   {time.Second, time.Hour, untilPing + time.Second},
		"until ctx is done":  {time.Minute, time.Second, time.Second},
		"until TCPTimeout":   {time.Minute, time.Hour, tcpTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				var isPing, hasArrived atomic.Bool
				sender := env.Create("z", NoTimers, func(c *Config) { c.TCPTimeout = tcpTimeout }, Intercept(&Interceptor{Dial: func(Address, time.Duration) (net.Conn, bool, error) {
					ours, theirs := net.Pipe()
					go referenceStream(theirs, func() { hasArrived.Store(true) })
					if !isPing.Swap(true) {
						ours = &unsentConn{Conn: ours, takes: c.closing}
					}
					return ours, true, nil
				}}))
				ctx, cancel := context.WithTimeout(t.Context(), c.context)
				defer cancel()
				begun := time.Now()
				if err := sender.SendReliableContext(ctx, NodeAt(env.SilentAddr("m"), "m"), []byte("x")); err != nil || time.Since(begun) != c.want {
					t.Errorf("the call returns %v after %v, want nil after %v", err, time.Since(begun), c.want)
				}
				if synctest.Wait(); c.closing <= c.want && !hasArrived.Load() {
					t.Error("the transport still holds the message")
				}
				time.Sleep(c.closing)
			})
		})
	}
}
