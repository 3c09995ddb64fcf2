//go:build unix

package countertest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

const (
	// patience only ends a test that fails.
	patience = 2 * time.Minute
	// numKeys is the number of clients, each with a key of its own. Most shards
	// have one.
	numKeys = 48
)

// The service grows from 1 to 6 members, replaces each, and shrinks to 1 again.
func TestCountsAreExact(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	s := newService(t, settings{ProbeInterval: time.Second})
	s.start("0")
	s.sendRequests(func(key, count, previous int, err error) {
		if err != nil || count != previous+1 {
			t.Errorf("key %d: the count after %d is %d: %v", key, previous, count, err)
		}
	})
	s.awaitRequests()
	for i := 1; i < 6; i++ {
		s.start(strconv.Itoa(i))
		s.awaitRequests()
	}
	for _, m := range s.all() {
		s.stop(m)
		s.start(m.name)
		s.awaitRequests()
	}
	for _, m := range s.all()[1:] {
		s.stop(m)
		s.awaitRequests()
	}
}

// Members are killed, paused or cut off until the others have all their shards.
func TestStoreRefusesFormerOwners(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	db := &store{t: t}
	server := httptest.NewServer(db)
	t.Cleanup(server.Close)
	names := []string{"a", "b", "c"}
	s := newService(t, settings{ProbeInterval: 100 * time.Millisecond, Voters: names, Store: server.URL})
	for _, name := range names {
		s.start(name)
	}
	s.sendRequests(s.wantNoLoss)
	s.awaitRequests()
	for i, fault := range []func(*member) (repair func()){s.pause, s.kill, s.cutOff} {
		for _, m := range s.all() {
			s.awaitShards(m, db)
		}
		repair := fault(s.find(names[i]))
		s.awaitRequests()
		repair()
	}
	s.awaitRequests()
	db.mu.Lock()
	defer db.mu.Unlock()
	t.Logf("%d owners have written, and %d writes were refused", db.owners, db.refused)
}

// Members count with Put and Sync, and fail one at a time.
func TestConfirmedCountsSurvive(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	names := []string{"a", "b", "c", "d"}
	play := func(s *service, faults ...func(*member) (repair func())) {
		for _, name := range names {
			s.start(name)
		}
		s.sendRequests(s.wantNoLoss)
		for i, fault := range faults {
			m := s.find(names[i%len(names)])
			s.awaitRunning(m)
			repair := fault(m)
			s.awaitRequests()
			repair()
		}
		s.awaitRequests()
	}
	t.Run("quorum", func(t *testing.T) {
		t.Parallel()
		s := newService(t, settings{ProbeInterval: 500 * time.Millisecond, Voters: names[:3], Sync: true})
		play(s, s.kill, s.stall, s.pullCable, s.moveToAnotherHost, s.stall, s.kill)
	})
	t.Run("no quorum", func(t *testing.T) {
		t.Parallel()
		s := newService(t, settings{ProbeInterval: time.Second, Sync: true})
		play(s, s.kill, s.kill, s.kill, s.kill)
	})
}

// There are three zones, each with a voter and a further member. A minority is
// cut off, and gets requests until its leases have ended.
func TestCutOffMinorityLosesNoCount(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	s := newService(t, settings{ProbeInterval: 400 * time.Millisecond, Voters: []string{"a1", "b1", "c1"}, Sync: true})
	for _, name := range []string{"a1", "a2", "b1", "b2", "c1", "c2"} {
		s.start(name)
	}
	s.sendRequests(s.wantNoLoss)
	for _, names := range [][]string{{"a1", "a2"}, {"b2", "c2"}, {"c1", "c2", "a2", "b2"}} {
		var minority []*member
		for _, name := range names {
			minority = append(minority, s.find(name))
			s.awaitRunning(s.find(name))
		}
		reconnect := s.partition(minority...)
		time.Sleep(5 * s.settings.ProbeInterval)
		for _, m := range minority {
			s.withdraw(m)
		}
		s.awaitRequests()
		for _, m := range minority {
			s.enter(m)
		}
		reconnect()
	}
	s.awaitRequests()
}

// wantNoLoss fails the test if an acknowledged count is handed out again.
func (s *service) wantNoLoss(key, count, previous int, err error) {
	if err == nil && count <= previous {
		s.t.Errorf("key %d: the count after %d is %d", key, previous, count)
	}
}

// service is the members, and the load balancer in front of them.
type service struct {
	t         *testing.T
	settings  settings
	client    *http.Client
	rand      *rand.Rand // selects the member for a request
	succeeded [numKeys]atomic.Int64

	mu      sync.Mutex
	members []*member // those that get requests
}

type member struct {
	*proctest.Process
	name           string
	addr, httpAddr string
	requests       sync.WaitGroup // that the load balancer has sent to it
}

func newService(t *testing.T, s settings) *service {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: numKeys}}
	return &service{t: t, settings: s, client: client, rand: longtest.Rand(t)}
}

func (s *service) all() []*member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.members)
}

func (s *service) find(name string) *member {
	all := s.all()
	return all[slices.IndexFunc(all, func(m *member) bool { return m.name == name })]
}

// enter adds a member to the load balancer.
func (s *service) enter(m *member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.members = append(s.members, m)
}

// withdraw removes a member from the load balancer.
func (s *service) withdraw(m *member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.members = slices.DeleteFunc(s.members, func(other *member) bool { return other == m })
}

// start starts a process, with all others as its seeds.
func (s *service) start(name string) {
	settings := s.settings
	settings.Name = name
	for _, m := range s.all() {
		settings.Seeds = append(settings.Seeds, m.addr)
	}
	encoded, err := json.Marshal(settings)
	s.check(err)
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), settingsEnv+"="+string(encoded))
	process, out := proctest.StartPiped(s.t, name, cmd)
	m := &member{Process: process, name: name}
	_, err = fmt.Fscan(out, &m.addr, &m.httpAddr)
	s.check(err)
	s.enter(m)
}

// stop ends a process as an orchestrator does.
func (s *service) stop(m *member) {
	s.withdraw(m)
	m.requests.Wait()
	s.client.CloseIdleConnections() // its server would wait for those that have never been used
	m.Signal(syscall.SIGTERM)
	m.WantExit(0)
}

func (s *service) kill(m *member) (repair func()) {
	s.withdraw(m)
	m.Signal(syscall.SIGKILL)
	return func() { s.start(m.name) }
}

func (s *service) pause(m *member) (repair func()) {
	s.withdraw(m)
	m.Signal(syscall.SIGSTOP)
	return func() {
		m.Signal(syscall.SIGCONT)
		s.enter(m)
	}
}

// stall stops a member for less than half a lease, which is 5 probe intervals.
func (s *service) stall(m *member) (repair func()) {
	resume := s.pause(m)
	time.Sleep(2 * s.settings.ProbeInterval)
	resume()
	return func() {}
}

// pullCable cuts a member off. The load balancer notices that only when the
// lease of the member has ended.
func (s *service) pullCable(m *member) (repair func()) {
	reconnect := s.cutOff(m)
	time.Sleep(5 * s.settings.ProbeInterval)
	s.withdraw(m)
	return func() {
		s.enter(m)
		reconnect()
	}
}

// moveToAnotherHost lets the host of a member vanish. At once, a process with
// its name starts at another address.
func (s *service) moveToAnotherHost(m *member) (repair func()) {
	reconnect := s.cutOff(m)
	restart := s.kill(m)
	restart()
	return reconnect
}

// cutOff separates a member from the others. Clients and the store still reach
// it.
func (s *service) cutOff(m *member) (repair func()) { return s.partition(m) }

// partition is cutOff for several members, which still reach each other.
func (s *service) partition(side ...*member) (repair func()) {
	for _, m := range s.all() {
		var beyond []string
		for _, other := range s.all() {
			if slices.Contains(side, m) != slices.Contains(side, other) {
				beyond = append(beyond, other.addr)
			}
		}
		s.block(m, beyond...)
	}
	return func() {
		for _, m := range s.all() {
			s.block(m)
		}
	}
}

func (s *service) block(m *member, addrs ...string) {
	_, err := s.get(s.t.Context(), m, "/block?"+url.Values{"addr": addrs}.Encode())
	s.check(err)
}

func (s *service) get(ctx context.Context, m *member, path string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.httpAddr+path, nil)
	if err != nil {
		return "", err
	}
	response, err := s.client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", m.name, body)
	}
	return string(body), err
}

// add sends a request to a random member. If members fail, it gives up soon.
func (s *service) add(key int) (count int, err error) {
	s.mu.Lock()
	m := s.members[s.rand.IntN(len(s.members))]
	m.requests.Add(1)
	s.mu.Unlock()
	defer m.requests.Done()
	timeout := patience
	if s.settings.Store != "" || s.settings.Sync {
		timeout = 5 * s.settings.ProbeInterval
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	body, err := s.get(ctx, m, fmt.Sprint("/add/", key))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(body)
}

// sendRequests starts a client for each key, which sends one request after the
// other until the test ends. check gets each result, and the previous count of
// the key.
func (s *service) sendRequests(check func(key, count, previous int, err error)) {
	var clients sync.WaitGroup
	for key := range numKeys {
		clients.Go(func() {
			for previous := 0; s.t.Context().Err() == nil && !s.t.Failed(); time.Sleep(10 * time.Millisecond) {
				count, err := s.add(key)
				if s.t.Context().Err() != nil {
					return // the members are being killed
				}
				check(key, count, previous, err)
				if err == nil {
					previous = count
					s.succeeded[key].Add(1)
				}
			}
		})
	}
	s.t.Cleanup(func() {
		clients.Wait()
		total := int64(0)
		for key := range numKeys {
			total += s.succeeded[key].Load()
		}
		s.t.Logf("%d requests have succeeded", total)
	})
}

// awaitRequests waits until some further requests have succeeded for each key.
func (s *service) awaitRequests() {
	var goals [numKeys]int64
	for key := range goals {
		goals[key] = s.succeeded[key].Load() + 5
	}
	for key, goal := range goals {
		s.await(fmt.Sprint("requests for key ", key), func() bool { return s.succeeded[key].Load() >= goal })
	}
}

// awaitShards waits until a member is the owner of a shard in the store, and
// requests succeed.
func (s *service) awaitShards(m *member, db *store) {
	s.await("a shard on "+m.name, func() bool {
		db.mu.Lock()
		defer db.mu.Unlock()
		return slices.ContainsFunc(db.rows[:], func(r row) bool { return r.PID == m.PID() })
	})
	s.awaitRequests()
}

// awaitRunning waits until a member runs shards, and requests succeed.
func (s *service) awaitRunning(m *member) {
	s.await("a shard on "+m.name, func() bool {
		running, err := s.get(s.t.Context(), m, "/running")
		return err == nil && running != "0"
	})
	s.awaitRequests()
}

func (s *service) await(what string, reached func() bool) {
	for begun := time.Now(); !reached(); time.Sleep(10 * time.Millisecond) {
		if s.t.Failed() || time.Since(begun) > patience {
			s.t.Fatalf("gave up waiting for %s", what)
		}
	}
}

func (s *service) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
