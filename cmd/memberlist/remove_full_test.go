package main

// These tests run the command remove in virtual time.

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

const (
	loginPause = 10 * time.Second
	fillTime   = 100 * loginPause // leaves more tombstones than a store holds
	alertDelay = 2 * time.Minute  // of MemberlistProblem
)

// sessionStore is a cluster in which each login ends the oldest session. The
// member "a" always runs, and has no data directory.
type sessionStore struct {
	t       *testing.T
	net     *memberlisttest.Network
	volumes string
	nodes   map[string]*cluster.Node // those that run and are reachable
	live    []string                 // the sessions, oldest first
	logins  int
	visits  int
}

func runSessionStore(t *testing.T, f func(*testing.T, *sessionStore)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &sessionStore{t: t, net: testbed.Network(t), volumes: t.TempDir(), nodes: map[string]*cluster.Node{}}
		t.Cleanup(func() { time.Sleep(time.Minute) }) // until all dials have returned
		s.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		s.start("a", "")
		f(t, s)
	})
}

func (s *sessionStore) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// create returns a member that has not started. volume may be "".
func (s *sessionStore) create(name, volume string) *cluster.Node {
	conf, opts := localConfig(name), cluster.Options{MaxBytes: 16_000}
	conf.Transport = s.net.Transport(name)
	if name != "a" {
		opts.Seeds = discover.Static(s.net.Addr("a"))
	}
	if volume != "" {
		opts.Dir = filepath.Join(s.volumes, volume)
	}
	s.nodes[name] = cluster.New(conf, opts)
	node := s.nodes[name]
	s.t.Cleanup(func() { node.Close() })
	s.sessions(name)
	return node
}

func (s *sessionStore) start(name, volume string) {
	s.must(s.create(name, volume).Start(s.t.Context()))
}

func (s *sessionStore) sessions(name string) *cluster.Map[int] {
	return cluster.OpenMap[int](s.nodes[name], "sessions")
}

func (s *sessionStore) close(name string) {
	s.must(s.nodes[name].Close())
	delete(s.nodes, name)
}

// vanish ends a process together with its network.
func (s *sessionStore) vanish(name string) {
	s.net.Partition([]string{name})
	s.net.Crash(name)
	_ = s.nodes[name].Close()
	delete(s.nodes, name)
}

// login adds a session on a member.
func (s *sessionStore) login(member string) error {
	const sessions = 5
	s.logins++
	key := fmt.Sprint("session-", s.logins)
	if err := s.sessions(member).Put(key, 1); err != nil {
		return err
	}
	s.live = append(s.live, key)
	if len(s.live) > sessions {
		s.must(s.sessions("a").Delete(s.live[0]))
		s.live = s.live[1:]
	}
	return nil
}

// work fails the test if a login fails.
func (s *sessionStore) work(d time.Duration) {
	s.t.Helper()
	for range d / loginPause {
		s.must(s.login("a"))
		time.Sleep(loginPause)
	}
}

// workUntilOutage returns the members that the first warning advises to remove,
// and for how long the warning has lasted when a login fails.
func (s *sessionStore) workUntilOutage() (advised []string, warned time.Duration) {
	for range 2 * fillTime / loginPause {
		if err := s.login("a"); errors.Is(err, cluster.ErrFull) {
			return advised, warned
		}
		switch names := s.advised(); {
		case names == nil:
			advised, warned = nil, 0
		case advised == nil:
			advised = names
		default:
			warned += loginPause
		}
		time.Sleep(loginPause)
	}
	s.t.Fatal("no login fails")
	return nil, 0
}

// advised returns the members in the command line of the problem store_full.
func (s *sessionStore) advised() []string {
	for _, p := range s.nodes["a"].Memberlist().Problems() {
		if _, names, ok := strings.Cut(p.Text, ": memberlist remove "+s.net.Addr("a")); ok && p.Code == memberlist.CodeStoreFull {
			return strings.Fields(names)
		}
	}
	return nil
}

// remove runs the command on the host "visitor", and returns what it prints.
func (s *sessionStore) remove(names ...string) (string, error) {
	var out strings.Builder
	r := &request{out: &out, notes: &out, timeout: defaultTimeout}
	s.visits++
	conf := localConfig(fmt.Sprint("visitor-", s.visits))
	conf.Transport = s.net.Transport("visitor")
	visitor := cluster.New(conf, cluster.Options{Seeds: discover.Static(s.net.Addr("a")), MinMembers: 2, Visitor: true})
	defer visitor.Close()
	s.must(visitor.Start(s.t.Context()))
	err := r.removeAll(s.t.Context(), visitor, names)
	return out.String(), err
}

// wantSessions checks that all members have the live sessions. Unless ended ones
// may have returned, they must have no others.
func (s *sessionStore) wantSessions(mayReturn bool) {
	s.t.Helper()
	time.Sleep(time.Minute)
	onA := maps.Collect(s.sessions("a").All())
	lacks := func(key string) bool { return onA[key] == 0 }
	if slices.ContainsFunc(s.live, lacks) || !mayReturn && len(onA) > len(s.live) {
		s.t.Errorf("the sessions are %v, want %v", onA, s.live)
	}
	for name := range s.nodes {
		if got := maps.Collect(s.sessions(name).All()); !maps.Equal(got, onA) {
			s.t.Errorf("%s has %v, but a has %v", name, got, onA)
		}
	}
}

func TestRemoveEndsOutage(t *testing.T) {
	for name, test := range map[string]struct {
		hasVolumes bool // the members b and c
		event      func(*sessionStore)
		gone       []string
		isLong     bool
	}{
		"lost host": {gone: []string{"b"}, isLong: true, event: func(s *sessionStore) {
			s.vanish("b")
			s.start("b2", "")
		}},
		"hung pod": {gone: []string{"b"}, isLong: true, event: func(s *sessionStore) {
			s.net.Pause("b")
			s.work(time.Minute)
			s.vanish("b")
			s.net.Resume("b")
		}},
		"killed while it starts": {gone: []string{"d"}, isLong: true, event: func(s *sessionStore) {
			go s.create("d", "").Start(s.t.Context())
			time.Sleep(10 * time.Millisecond)
			s.vanish("d")
		}},
		"scale-down": {hasVolumes: true, gone: []string{"b", "c"}, event: func(s *sessionStore) {
			s.close("c")
			s.work(time.Minute)
			s.close("b")
		}},
		"new names": {hasVolumes: true, gone: []string{"b", "c"}, isLong: true, event: func(s *sessionStore) {
			s.close("b")
			s.start("b2", "b")
			s.work(time.Minute)
			s.close("c")
			s.start("c2", "c2")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			if test.isLong {
				longtest.Require(t)
			}
			runSessionStore(t, func(t *testing.T, s *sessionStore) {
				volumeOf := func(name string) string { return map[bool]string{true: name}[test.hasVolumes] }
				s.start("b", volumeOf("b"))
				s.start("c", volumeOf("c"))
				s.work(time.Minute)
				test.event(s)

				advised, warned := s.workUntilOutage()
				if !slices.Equal(advised, test.gone) || !slices.Equal(s.advised(), test.gone) || warned < alertDelay {
					t.Fatalf("the advice names %q for %v before the outage, and then %q; want %q", advised, warned, s.advised(), test.gone)
				}
				_, err := s.remove(advised...)
				s.must(err)
				for name := range s.nodes {
					s.must(s.login(name))
					time.Sleep(10 * time.Millisecond) // until a has the session
				}
				s.work(fillTime)
				if names := s.advised(); names != nil {
					t.Errorf("the advice still names %q", names)
				}

				s.net.Heal()
				s.start(test.gone[0], volumeOf("empty"))
				s.wantSessions(false)
				if test.hasVolumes { // against the advice, which says to delete it
					s.start("c", "c")
					s.wantSessions(true)
				}
			})
		})
	}
}

func TestRemoveDuringPartition(t *testing.T) {
	runSessionStore(t, func(t *testing.T, s *sessionStore) {
		s.start("b", "")
		s.start("c", "")
		s.net.Partition([]string{"a", "b", "visitor"}, []string{"c", "visitor"})
		time.Sleep(time.Minute)
		if out, err := s.remove("c"); !strings.Contains(fmt.Sprint(err), `"c" is alive`) {
			t.Errorf("a member that the command reaches: %q, %v", out, err)
		}
		s.net.Partition([]string{"c"})
		time.Sleep(time.Minute)
		if out, err := s.remove("c"); out != "removed c\n" || err != nil {
			t.Errorf("a member that nobody reaches: %q, %v", out, err)
		}
	})
}
