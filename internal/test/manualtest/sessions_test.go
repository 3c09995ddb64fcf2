package manualtest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

// withSessions runs the session store of docs/cluster/recipes.md.
func withSessions(t *testing.T, f func(*testing.T, *service)) {
	synctest.Test(t, func(t *testing.T) {
		f(t, startService(t, 8, func(m *member) func(context.Context, cluster.Shard) {
			sessions := cluster.OpenMap[session](m.node, "sessions")
			return func(ctx context.Context, shard cluster.Shard) { serveSessions(ctx, shard, m.node, sessions) }
		}, cluster.WithQuorum(names, time.Second)))
	})
}

// do sends a request through a member. It must succeed.
func (s *service) do(via, op string, token int) *session {
	s.t.Helper()
	result, err := sessionOp.Call(s.t.Context(), s.get(via).shards, fmt.Sprint(token), request{Op: op})
	check(s.t, err)
	return result
}

// Clients of c keep refreshing all sessions, while half of the users log out.
func TestLoginIsVisibleAndLogoutSticks(t *testing.T) {
	const tokens = 8
	for name, fault := range map[string]func(*service){
		"no fault":  func(*service) {},
		"crash":     func(s *service) { s.crash("b") },
		"partition": func(s *service) { s.network.Partition([]string{"c"}) },
	} {
		t.Run(name, func(t *testing.T) {
			withSessions(t, func(t *testing.T, s *service) {
				for token := range tokens {
					s.do("a", "login", token)
					if s.do("b", "get", token) == nil {
						t.Errorf("b misses login %d", token)
					}
				}
				stop := repeat(tokens, func(token int) {
					_, _ = sessionOp.Call(t.Context(), s.get("c").shards, fmt.Sprint(token), request{Op: "get"}) // the fault fails some
					time.Sleep(50 * time.Millisecond)
				})
				fault(s)
				time.Sleep(2 * hostTimeout)
				for token := range tokens / 2 {
					s.do("a", "logout", token)
				}
				stop()
				s.network.Heal()
				time.Sleep(30 * time.Second)
				for token := range tokens {
					if loggedIn := s.do("c", "get", token) != nil; loggedIn != (token >= tokens/2) {
						t.Errorf("token %d is logged in: %v", token, loggedIn)
					}
				}
			})
		})
	}
}

func TestCompareAndSetLosesNoItem(t *testing.T) {
	withSessions(t, func(t *testing.T, s *service) {
		const items = 9
		s.do("a", "login", 0)
		var clients sync.WaitGroup
		for item := range items {
			clients.Go(func() {
				_, err := addToCart(t.Context(), s.get(names[item%len(names)]).shards, "0", fmt.Sprint(item))
				check(t, err)
			})
		}
		clients.Wait()
		if got := s.do("b", "get", 0); got == nil || len(got.Cart) != items {
			t.Errorf("got %+v, want %d items", got, items)
		}
	})
}
