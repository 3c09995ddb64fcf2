package manualtest

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// A strictService has members that use the first function of docs/members.md, with
// a startup deadline. Its seeds are a and b.
type strictService struct {
	*testbed.Bed
	t           *testing.T
	states      map[string]*blobMember
	sourceFails atomic.Bool
}

func inStrictService(t *testing.T, test func(*strictService)) {
	synctest.Test(t, func(t *testing.T) {
		s := &strictService{Bed: testbed.New(t), t: t, states: make(map[string]*blobMember)}
		if err := s.deploy("a", "b", "c"); err != nil {
			t.Fatal(err)
		}
		for _, state := range s.states {
			state.MergeRemoteState([]byte{1}, false)
		}
		time.Sleep(time.Minute)
		test(s)
	})
}

func (s *strictService) seeds(context.Context) ([]string, error) {
	if s.sourceFails.Load() {
		return nil, errors.New("registry is down")
	}
	return []string{s.Addr("a"), s.Addr("b")}, nil
}

// deploy starts empty members together.
func (s *strictService) deploy(hosts ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var starts sync.WaitGroup
	lists, errs := make([]*memberlist.Memberlist, len(hosts)), make([]error, len(hosts))
	for i, host := range hosts {
		conf := s.LANConfig(host)
		s.states[host] = new(blobMember)
		conf.StrictBootstrap, conf.Delegate = true, s.states[host]
		starts.Go(func() { lists[i], errs[i] = start(ctx, conf, s.seeds) })
	}
	starts.Wait()
	for i, list := range lists {
		if list != nil {
			s.Nodes[hosts[i]] = list
			s.t.Cleanup(func() { list.Shutdown() })
		}
	}
	return errors.Join(errs...)
}

func (s *strictService) leave(hosts ...string) {
	for _, host := range hosts {
		if err := s.Nodes[host].Leave(5 * time.Second); err != nil {
			s.t.Error(err)
		}
		s.Stop(host)
	}
}

func (s *strictService) wantStateEverywhere() {
	s.t.Helper()
	for host := range s.Nodes {
		if versionOf(s.states[host].LocalState(false)) != 1 {
			s.t.Errorf("%s lacks the state", host)
		}
	}
}

func TestStartFailsWhileSourceFails(t *testing.T) {
	inStrictService(t, func(s *strictService) {
		s.sourceFails.Store(true)
		s.leave("c")
		if err := s.deploy("d"); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "registry is down") {
			s.t.Fatalf("start returns %v, want a timeout that names the source's error", err)
		}
		s.sourceFails.Store(false)
		if err := s.deploy("d"); err != nil {
			s.t.Fatal(err)
		}
		s.WantComplete(10 * time.Second)
		s.wantStateEverywhere()
	})
}

// The restarted seeds know only each other. So c must still be polling its source,
// although the context of its start is done.
func TestStartSurvivesRestartOfAllSeeds(t *testing.T) {
	inStrictService(t, func(s *strictService) {
		s.leave("a", "b")
		time.Sleep(time.Second)
		if err := s.deploy("a", "b"); err != nil {
			s.t.Fatal(err)
		}
		s.WantComplete(10 * time.Second)
		s.wantStateEverywhere()
	})
}
