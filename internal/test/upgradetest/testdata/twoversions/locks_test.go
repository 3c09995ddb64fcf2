package twoversions

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	released "github.com/memberlist/memberlist/released"
	releasedcluster "github.com/memberlist/memberlist/released/cluster"
)

// Voters of the release have no locks, so Do says which voters it lacks. If they have a KV
// of that name, the locks work, because they need only its operations.
func TestLocksBesideRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t)
		var starts sync.WaitGroup
		for _, name := range names {
			conf := released.DefaultLANConfig()
			conf.Name, conf.Transport, conf.LogOutput = name, adapt(t.Context(), h.net.Transport(name)), io.Discard
			node := releasedcluster.New(conf, releasedcluster.Options{Seeds: h.seeds, Dir: h.dirOf(name)})
			releasedcluster.OpenKV[string](node, "known", releasedcluster.KVOptions{Voters: names})
			h.members[name] = member{node: node}
			starts.Go(func() { h.check(node.Start(t.Context())) })
		}
		starts.Wait()
		var clients []*cluster.Locks
		var unknown *cluster.Locks
		for _, name := range []string{"x", "y"} {
			conf := memberlist.DefaultLANConfig()
			conf.Name, conf.Transport, conf.LogOutput = name, h.net.Transport(name), io.Discard
			node := cluster.New(conf, cluster.Options{Seeds: h.seeds})
			clients = append(clients, cluster.OpenLocks(node, "known", cluster.KVOptions{Voters: names}))
			unknown = cluster.OpenLocks(node, "unknown", cluster.KVOptions{Voters: names})
			h.members[name] = member{node: node}
			h.check(node.Start(t.Context()))
		}
		for _, timeout := range []time.Duration{time.Second, 10 * time.Second} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			err := unknown.Do(ctx, "k", func(context.Context, uint64) error { return nil })
			if errors.Is(err, cluster.ErrUncertain) || !strings.Contains(fmt.Sprint(err), "have not opened") {
				t.Errorf("after %v, Do returns %v", timeout, err)
			}
		}
		time.AfterFunc(5*time.Second, func() { h.net.Partition([]string{"a"}) })
		var calls sync.WaitGroup
		for key := range 6 {
			calls.Go(func() { takeTurns(t, clients, fmt.Sprint(key)) })
		}
		calls.Wait()
		h.net.Heal()
	})
}

// takeTurns lets each member hold a lock beyond its TTL.
func takeTurns(t *testing.T, members []*cluster.Locks, key string) {
	const work = 20 * time.Second
	var mu sync.Mutex
	var latest uint64
	var calls sync.WaitGroup
	begun := time.Now()
	for _, locks := range members {
		calls.Go(func() {
			err := locks.Do(t.Context(), key, func(_ context.Context, token uint64) error {
				if !mu.TryLock() {
					return errors.New("the lock has two holders")
				}
				defer mu.Unlock()
				if token <= latest {
					return fmt.Errorf("the token %d follows %d", token, latest)
				}
				latest = token
				time.Sleep(work)
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	if extra := time.Since(begun) - time.Duration(len(members))*work; extra > time.Second {
		t.Errorf("the lock %q passes on in %v", key, extra)
	}
}
