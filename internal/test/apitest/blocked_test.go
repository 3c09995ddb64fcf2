package apitest

import (
	"context"
	"io"
	"log"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

const stuckWarning = "a delegate method has not returned"

// selectAll is a NodeSelectionDelegate that reports its calls.
type selectAll func(method string)

func (enter selectAll) SelectNodes(nodes []*NodeState) ([]*NodeState, *NodeState) {
	enter("SelectNodes")
	return nodes, nil
}

// One call of a method blocks, while all others return. That is harmless for 50
// seconds, and must be logged soon after a minute.
func TestStuckMethodIsLogged(t *testing.T) {
	for _, method := range []string{
		"NodeMeta", "NotifyMsg", "GetBroadcasts", "LocalState", "MergeRemoteState", "NotifyAlive", "NotifyMerge", "AckPayload", "SelectNodes",
	} {
		t.Run(method, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				var armed atomic.Bool
				entered, log := make(chan struct{}), &LogRecorder{Level: slog.LevelWarn}
				enter := func(name string) {
					if name == method && armed.CompareAndSwap(true, false) {
						close(entered)
						<-t.Context().Done()
					}
				}
				m := env.Create("m", (&App{Entered: enter}).Install, log.Install, func(c *Config) { c.NodeSelection = selectAll(enter) })
				z := env.Create("z", func(c *Config) { c.Delegate = &App{State: func(bool) []byte { return []byte("state") }} })
				env.Join(z, m)
				armed.Store(true)
				triggerEvents(m, z, env.FakeNode("new"))
				<-entered
				if time.Sleep(50 * time.Second); len(log.Matching(stuckWarning)) > 0 {
					t.Error("the warning comes within 50 seconds")
				}
				time.Sleep(25 * time.Second)
				if warnings := log.Matching(stuckWarning); len(warnings) != 1 || Attr(warnings[0], "method") != method {
					t.Errorf("after 75 seconds, the warnings are %v", warnings)
				}
			})
		})
	}
}

// Each call of NotifyMsg returns, and no message arrives while the others grow old.
func TestOldBacklogIsLoggedInSilence(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		log := &LogRecorder{Level: slog.LevelWarn}
		m := env.Create("m", log.Install, func(c *Config) { c.Delegate = &App{Msg: func([]byte) { time.Sleep(time.Second) }} })
		sender := env.Create("sender")
		for range 90 {
			_ = sender.SendBestEffort(m.LocalNode(), []byte("work"))
		}
		time.Sleep(100 * time.Second)
		if old, stuck := log.Matching(backlogWarning), log.Matching(stuckWarning); len(old) == 0 || len(stuck) > 0 {
			t.Errorf("want only warnings of the backlog, got %v and %v", old, stuck)
		}
	})
}

// The program can join only after Create, which waits for NotifyJoin.
func TestSlowCreateIsNoSearchForTheCluster(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("m", (&App{Join: func(*Node) { time.Sleep(15 * time.Second) }}).Install)
		if time.Sleep(9 * time.Second); m.CheckReady() == nil {
			t.Error("the node has started a cluster within 10 seconds after Create")
		}
		env.Eventually(2*time.Second, "the node starts a cluster", func() bool { return m.CheckReady() == nil })
	})
}

// slowLog takes a millisecond for each line.
type slowLog struct{ SafeBuffer }

func (l *slowLog) Write(line []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return l.SafeBuffer.Write(line)
}

func TestBlockedLogDoesNotOutlastJoinDeadline(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const timeout = 10 * time.Millisecond
		stuck := make(chan struct{})
		defer close(stuck)
		m := env.Create("m", func(c *Config) { c.Logger, c.SecretKey = log.New(blockedWriter{stuck}, "", 0), []byte{} })
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		begun := time.Now()
		if _, err := m.JoinContext(ctx, []string{"127.0.0.1:70000"}); err == nil || time.Since(begun) > timeout {
			t.Errorf("JoinContext returns %v after %v", err, time.Since(begun))
		}
	})
}

// A program may exit after these calls, without Shutdown.
func TestLogIsWrittenBeforeExit(t *testing.T) {
	for warning, call := range map[string]func(env *Env, to io.Writer) (took time.Duration){
		"may be lost": func(env *Env, to io.Writer) time.Duration {
			all := startGossipers(env, 2, func(i int, _ *gossiper, c *Config) {
				if i == 0 {
					c.Logger, c.Slog = nil, slog.New(slog.NewTextHandler(to, &slog.HandlerOptions{Level: slog.LevelWarn}))
				}
			})
			_ = all[1].node.Shutdown()
			all[0].burst(1)
			begun := time.Now()
			_ = all[0].node.Leave(0)
			return time.Since(begun)
		},
		"SecretKey is empty": func(env *Env, to io.Writer) time.Duration {
			m := env.Create("m", func(c *Config) { c.Logger, c.SecretKey = log.New(to, "", 0), []byte{} })
			begun := time.Now()
			_, _ = m.Join([]string{"127.0.0.1:70000"})
			return time.Since(begun)
		},
	} {
		t.Run(warning, func(t *testing.T) {
			var usual time.Duration
			InVirtualTime(t, func(t *testing.T, env *Env) {
				out := new(slowLog)
				if usual = call(env, out); !strings.Contains(out.String(), warning) {
					t.Errorf("when the call returns, the log has only %q", out.String())
				}
			})
			InVirtualTime(t, func(t *testing.T, env *Env) {
				stuck := make(chan struct{})
				defer close(stuck)
				if took := call(env, blockedWriter{stuck}); took > usual+time.Second {
					t.Errorf("the call takes %v with a log that blocks, and otherwise %v", took, usual)
				}
			})
		})
	}
}
