package memberlist_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/test/nodetest"
)

// DialTimeout of a custom transport may return a nil *tls.Conn with an error.
// As a net.Conn it is not nil, but closing it would panic. Here it is returned
// after the timeout, when Join has already given up.
func TestLateDialError(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a := env.Create("a", Intercept(&Interceptor{Dial: func(_ Address, limit time.Duration) (net.Conn, bool, error) {
			time.Sleep(limit + time.Second)
			return (*tls.Conn)(nil), true, errors.New("no handshake")
		}}))
		_, err := a.Join([]string{"10.0.0.9:7946"})
		// The timeout of the dial is reported, not that of a context.
		if !errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("join: %v", err)
		}
		time.Sleep(time.Minute) // until DialTimeout has returned
	})
}

// The second call of Leave must not return before the leave message is sent,
// because Shutdown follows.
func TestSecondLeaveWaitsForFirst(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		events, slow := new(EventRecorder), new(atomic.Bool)
		a := env.Create("a", func(c *Config) { c.Events = events })
		z := env.Create("z", DelayWrites(slow, 20*time.Millisecond))
		env.Join(z, a)
		time.Sleep(20 * time.Second)
		slow.Store(true)
		first := make(chan error)
		go func() { first <- z.Leave(5 * time.Second) }() // as in a signal handler
		synctest.Wait()
		second := z.Leave(5 * time.Second) // as at the end of main
		z.Shutdown()
		if err := errors.Join(second, <-first); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		if s := events.String(); !strings.HasSuffix(s, "left z") {
			t.Errorf("events %q, want \"left z\" at the end", s)
		}
	})
}

func TestSecondShutdownWaitsForFirst(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a := env.Create("a", func(c *Config) { c.Transport = &slowShutdown{c.Transport.(*MockTransport)} })
		go a.Shutdown()
		synctest.Wait()
		begun := time.Now()
		a.Shutdown()
		if took := time.Since(begun); took != 400*time.Millisecond {
			t.Errorf("the second Shutdown took %v, want 400ms", took)
		}
	})
}

// slowShutdown is a transport whose Shutdown takes 400 ms and returns an error.
type slowShutdown struct{ *MockTransport }

func (l *slowShutdown) Shutdown() error {
	time.Sleep(400 * time.Millisecond)
	return errors.Join(l.MockTransport.Shutdown(), errors.New("listener already closed"))
}

// rejectingTransport is a RejectingTransport that is not a NodeAwareTransport.
type rejectingTransport struct {
	Transport
	report func(from net.Addr, err error)
}

func (t *rejectingTransport) OnRejected(report func(from net.Addr, err error)) { t.report = report }

func TestRejectionsOfTransportAreExplained(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		transport := new(rejectingTransport)
		m := env.Create("m", func(c *Config) { transport.Transport, c.Transport = c.Transport, transport })
		transport.report(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 7), Port: 50000}, errors.New("unknown badge"))
		if got := m.Explain("10.0.0.7"); !strings.Contains(got, "unknown badge") {
			t.Errorf("Explain does not show the reason: %s", got)
		}
	})
}
