package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// textFunc is either end of a call.
type textFunc func(ctx context.Context, request string) (string, error)

// forEachWayToCall passes check a Query and a ShardQuery that reach handler,
// each from the handler's own member and from another one.
func forEachWayToCall(t *testing.T, opts cluster.Options, handler textFunc, check func(t *testing.T, way string, call textFunc)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		query, shardQuery := cluster.Query[string, string]{Name: "q"}, cluster.ShardQuery[string, string]{Name: "q"}
		handle := func(ctx context.Context, _, request string) (string, error) { return handler(ctx, request) }
		network := testbed.Network(t)
		opts.Seeds = discover.Static(network.Addr("local"))
		for _, name := range []string{"local", "remote"} {
			node := cluster.New(network.Config(name), opts)
			defer node.Close()
			shards := cluster.OpenShards(node, "shards", 1, cluster.WithSplitBrain())
			if err := errors.Join(query.Handle(node, handle), node.Start(t.Context())); err != nil {
				t.Fatal(err)
			}
			if name == "local" {
				go shards.Run(t.Context(), func(ctx context.Context, shard cluster.Shard) {
					_ = shardQuery.Handle(shard, handle)
					<-ctx.Done()
				})
			}
			time.Sleep(3 * time.Second)
			check(t, name+" Query", func(ctx context.Context, r string) (string, error) { return query.Call(ctx, node, "local", r) })
			check(t, name+" ShardQuery", func(ctx context.Context, r string) (string, error) { return shardQuery.Call(ctx, shards, "key", r) })
		}
	})
}

func TestCallWithDoneContextRunsNoHandler(t *testing.T) {
	var runs atomic.Int32
	count := func(context.Context, string) (string, error) { runs.Add(1); return "", nil }
	forEachWayToCall(t, cluster.Options{}, count, func(t *testing.T, way string, call textFunc) {
		for _, timeout := range []time.Duration{0, time.Hour} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			cancel()
			_, err := call(ctx, "")
			if synctest.Wait(); !errors.Is(err, ctx.Err()) || runs.Load() > 0 {
				t.Errorf("%s returned %v, want %v; the handler ran %d times", way, err, ctx.Err(), runs.Load())
			}
		}
	})
}

func TestCallTimeoutMatchesBothErrors(t *testing.T) {
	hang := func(ctx context.Context, _ string) (string, error) { <-ctx.Done(); return "", ctx.Err() }
	forEachWayToCall(t, cluster.Options{}, hang, func(t *testing.T, way string, call textFunc) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := call(ctx, ""); !errors.Is(err, cluster.ErrNoResponse) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s returned %v", way, err)
		}
	})
}

func TestDeclaredErrorsSurviveCall(t *testing.T) {
	errConflict := errors.New("conflict")
	opts := cluster.Options{Errors: map[string]error{"conflict": errConflict, "missing": fs.ErrNotExist}}
	failures := map[string]error{
		"plain":      errConflict,
		"wrapped":    fmt.Errorf("%s: %w", strings.Repeat("long ", 1000), errConflict),
		"joined":     errors.Join(fs.ErrNotExist, io.EOF, errConflict),
		"same text":  errors.New("conflict"),
		"undeclared": io.EOF,
	}
	fail := func(_ context.Context, name string) (string, error) { return "", failures[name] }
	forEachWayToCall(t, opts, fail, func(t *testing.T, way string, call textFunc) {
		for name, failure := range failures {
			_, err := call(t.Context(), name)
			var remote *memberlist.RemoteError
			if !errors.As(err, &remote) || remote.Text == "" || !strings.HasPrefix(failure.Error(), remote.Text) || errors.Is(err, io.EOF) {
				t.Errorf("%s, %s: got %#v", way, name, err)
			}
			for _, declared := range opts.Errors {
				if got, want := errors.Is(err, declared), errors.Is(failure, declared); got != want {
					t.Errorf("%s, %s: errors.Is(err, %q) = %v", way, name, declared, got)
				}
			}
		}
	})
}

func TestInvalidDeclaredErrors(t *testing.T) {
	for name, declared := range map[string]error{"": io.EOF, "nil": nil, "busy": fmt.Errorf("db: %w", cluster.ErrOverloaded)} {
		node := cluster.New(testbed.Network(t).Config("a"), cluster.Options{Errors: map[string]error{name: declared}})
		if err, want := node.Start(t.Context()), fmt.Sprintf("Errors[%q]", name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Start returned %v, want an error about %s", err, want)
		}
		_ = node.Close()
	}
}

func TestPropagatorCarriesValues(t *testing.T) {
	type (
		outgoing struct{}
		incoming struct{}
	)
	opts := cluster.Options{Propagator: cluster.Propagator{
		Inject: func(ctx context.Context, headers map[string]string) {
			headers["id"] = ctx.Value(outgoing{}).(string) // panics if the library's own calls come here
		},
		Extract: func(ctx context.Context, headers map[string]string) context.Context {
			if headers["id"] == "" {
				panic("no ID")
			}
			return context.WithValue(ctx, incoming{}, headers["id"])
		},
	}}
	read := func(ctx context.Context, _ string) (string, error) { return fmt.Sprint(ctx.Value(incoming{})), nil }
	forEachWayToCall(t, opts, read, func(t *testing.T, way string, call textFunc) {
		callWith := func(id string) (string, error) { return call(context.WithValue(t.Context(), outgoing{}, id), "") }
		for _, id := range []string{way, strings.Repeat("x", 16_000)} {
			if got, err := callWith(id); got != id {
				t.Errorf("%s returned %.20q, %v, want %.20q", way, got, err, id)
			}
		}
		if _, err := callWith(strings.Repeat("x", 17_000)); !errors.Is(err, memberlist.ErrMessageTooLarge) {
			t.Errorf("%s with too large headers returned %v", way, err)
		}
		if _, err := callWith(""); !errors.As(err, new(*memberlist.RemoteError)) {
			t.Errorf("%s returned %v after a panic in Extract", way, err)
		}
	})
}
