package apitest

// This file checks that the end of discover.Run does not count as a lack of seeds.

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
)

const adviceOnRun = "discover.Run has ended, so call it again"

func failingSource(context.Context) ([]string, error) { return nil, errors.New("registry is down") }

func hangingSource(ctx context.Context) ([]string, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// runFor calls discover.Run with a timeout.
func runFor(timeout time.Duration, m *memberlist.Memberlist, source discover.Source) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	discover.Run(ctx, m, source)
}

// logTo replaces the log of a bootstrap's node.
func logTo(log *nodetest.SafeBuffer) func(*memberlist.Config) {
	return func(c *memberlist.Config) { c.Slog, c.LogOutput = nil, log }
}

func TestStrictNodeWaitsAfterRunHasEnded(t *testing.T) {
	for name, c := range map[string]struct {
		source  discover.Source
		timeout time.Duration
		cause   string
	}{
		"fails":                        {failingSource, 5 * time.Second, "registry is down"},
		"fails until not_ready is old": {failingSource, time.Minute, "registry is down"},
		"hangs":                        {hangingSource, 15 * time.Second, "had not answered"},
		"hangs beyond its own timeout": {hangingSource, 45 * time.Second, "deadline exceeded"},
		"is never asked":               {discover.Static(), 0, "had not answered"},
		"fails beside an empty source": {discover.Merge(discover.Static(), failingSource), 30 * time.Second, "registry is down"},
	} {
		t.Run(name, func(t *testing.T) {
			inBootstrap(t, func(b *bootstrap) {
				var log nodetest.SafeBuffer
				m := b.create("a", new(nodetest.App), strictly, logTo(&log))
				runFor(c.timeout, m, c.source)
				time.Sleep(10 * time.Minute)
				for where, text := range map[string]string{
					"CheckReady": fmt.Sprint(m.CheckReady()),
					"WaitReady":  fmt.Sprint(readyWithin(m, time.Second)),
					"Problems":   warningOf(m, memberlist.CodeNotReady),
					"the log":    log.String(),
				} {
					if !strings.Contains(text, adviceOnRun) || !strings.Contains(text, c.cause) {
						b.t.Errorf("%s lacks the cause or the advice: %s", where, text)
					}
				}
			})
		})
	}
}

// The first answer may be incomplete, as that of DNS is while a pod starts.
func TestStrictNodeWaitsAfterSourceHasAnsweredAndFailed(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		m, failsAt := b.create("a", new(nodetest.App), strictly), time.Now().Add(time.Second)
		runFor(30*time.Second, m, func(ctx context.Context) ([]string, error) {
			if time.Now().Before(failsAt) {
				return []string{b.Addr("a")}, nil
			}
			return failingSource(ctx)
		})
		if err := readyWithin(m, 10*time.Minute); !strings.Contains(fmt.Sprint(err), adviceOnRun) {
			b.t.Fatalf("WaitReady returns %v", err)
		}
		b.Join(m, "a")
		b.wantReady(m, 15*time.Second)
	})
}

func TestStrictNodeStartsWithLaterSeeds(t *testing.T) {
	for name, next := range map[string]func(*bootstrap, *memberlist.Memberlist){
		"Run":             func(b *bootstrap, m *memberlist.Memberlist) { b.discover(m, "a", "stopped") },
		"an empty source": func(b *bootstrap, m *memberlist.Memberlist) { runFor(time.Second, m, discover.Static()) },
		"Join":            func(b *bootstrap, m *memberlist.Memberlist) { b.Join(m, "a") },
		"a member's Join": func(b *bootstrap, m *memberlist.Memberlist) {
			member := b.create("b", new(nodetest.App))
			b.wantReady(member, time.Minute)
			b.Join(member, "a")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBootstrap(t, func(b *bootstrap) {
				m := b.create("a", new(nodetest.App), strictly)
				runFor(30*time.Second, m, failingSource)
				if readyWithin(m, time.Minute) == nil {
					b.t.Fatal("the node is ready without seeds")
				}
				next(b, m)
				b.wantReady(m, 15*time.Second)
			})
		})
	}
}

func TestEndOfRunKeepsWarningOfLoneStart(t *testing.T) {
	for name, source := range map[string]discover.Source{"fails": failingSource, "hangs": hangingSource} {
		t.Run(name, func(t *testing.T) {
			inBootstrap(t, func(b *bootstrap) {
				m := b.create("a", new(nodetest.App), mayStartEmpty)
				runFor(5*time.Second, m, source)
				b.wantReady(m, 5*time.Second+time.Millisecond) // no later than a node without seeds
				if time.Sleep(time.Hour); !strings.Contains(warningOf(m, memberlist.CodeStartedAlone), adviceOnRun) {
					b.t.Errorf("the problems are %v", m.Problems())
				}
				b.Join(b.create("b", new(nodetest.App)), "a")
				if time.Sleep(time.Second); warningOf(m, memberlist.CodeStartedAlone) != "" {
					b.t.Error("the problem lasts although the node has a cluster")
				}
			})
		})
	}
}

// The source of package cluster ends when Start fails. The node must not start a
// cluster in its last moments, because a waiting member would get its empty state.
func TestFailedStartStartsNoCluster(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		var log nodetest.SafeBuffer
		conf := b.LANConfig("a")
		conf.StrictBootstrap, conf.LogOutput = true, &log
		ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
		defer cancel()
		err := cluster.New(conf, cluster.Options{Seeds: failingSource}).Start(ctx)
		if text := log.String(); err == nil || strings.Contains(text, "and starts a cluster") || strings.Contains(text, "discover.Run") {
			b.t.Errorf("Start returns %v, and has logged:\n%s", err, text)
		}
	})
}
