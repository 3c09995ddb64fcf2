package manualtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/internal/testutil/textfile"
	"github.com/memberlist/memberlist/memberlisttest"
)

func TestPagesShowTheTestedFunctions(t *testing.T) {
	tested, err := textfile.Read("page_test.go")
	check(t, err)
	for _, name := range []string{"shard-state", "recipes"} {
		page, err := textfile.Read("../../../docs/cluster/" + name + ".md")
		check(t, err)
		if !strings.Contains(string(page), "\nfunc ") {
			t.Errorf("%s.md has no function", name)
		}
		for _, block := range strings.Split(string(page), "```go\n")[1:] {
			code, _, _ := strings.Cut(block, "```")
			if strings.Contains(code, "\nfunc ") && !strings.Contains(string(tested), code) {
				t.Errorf("page_test.go lacks this code of %s.md:\n%s", name, code)
			}
		}
	}
}

// service is the members a, b and c in virtual time.
type service struct {
	t       *testing.T
	network *testbed.Bed
	count   int // of the shards
	options []cluster.ShardOption
	program func(*member) func(context.Context, cluster.Shard)

	mu      sync.Mutex
	members map[string]*member
}

type member struct {
	name   string
	node   *cluster.Node
	shards *cluster.Shards
}

var names = []string{"a", "b", "c"}

// httpPorts differ, because the members have the same IP address.
var httpPorts = map[string]string{"a": "8081", "b": "8082", "c": "8083"}

// hostTimeout is the Config.HostTimeout of docs/tuning.md.
const hostTimeout = time.Second

// startService starts the members, and waits until their shards run. program
// opens what a member needs, and returns the function of its shards.
func startService(t *testing.T, count int, program func(*member) func(context.Context, cluster.Shard), options ...cluster.ShardOption) *service {
	s := &service{t: t, count: count, options: append(options, cluster.WithSplitBrain()), program: program, members: make(map[string]*member)}
	s.network = testbed.New(t, memberlisttest.WithSeed(longtest.Seed(t)))
	s.network.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
	for _, name := range names {
		s.start(name)
	}
	time.Sleep(20 * time.Second)
	return s
}

func (s *service) start(name string) {
	conf := s.network.LANConfig(name)
	conf.HostTimeout = hostTimeout
	m := &member{name: name, node: cluster.New(conf, cluster.Options{
		Seeds: discover.Static(s.network.Addr("a"), s.network.Addr("b")),
		Tags:  map[string]string{"http-port": httpPorts[name]},
	})}
	s.t.Cleanup(func() { m.node.Close() })
	m.shards = cluster.OpenShards(m.node, "shards", s.count, s.options...)
	f := s.program(m)
	if err := m.node.Start(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	go m.shards.Run(context.Background(), f)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.members[name] = m
}

func (s *service) get(name string) *member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.members[name]
}

// httpAddr returns the address at which a member serves HTTP.
func (s *service) httpAddr(name string) string {
	host, _, _ := net.SplitHostPort(s.network.Addr(name)) // it is valid
	return net.JoinHostPort(host, httpPorts[name])
}

// crash ends a member as kill -9 does.
func (s *service) crash(name string) {
	s.network.Crash(name)
	s.get(name).node.Memberlist().Shutdown()
	s.get(name).node.Close()
}

// roundTripper is an http.RoundTripper without a network.
type roundTripper func(*http.Request) *http.Response

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r), nil }

// longPoll answers GET /events/{key} with the next event of the key.
func longPoll(rooms *cluster.Shards, events func(key string) <-chan string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		key := r.PathValue("key")
		err := rooms.Do(r.Context(), key, func(ctx context.Context, shard cluster.Shard) {
			select {
			case event := <-events(key):
				fmt.Fprint(w, event)
			case <-shard.Ending():
				w.WriteHeader(http.StatusNoContent) // the client retries, and reaches the next owner
			case <-ctx.Done(): // the client is gone
				w.WriteHeader(http.StatusNoContent)
			}
		})
		if other := new(cluster.NotOwnerError); errors.As(err, &other) {
			owner := net.JoinHostPort(other.Owner.Addr.Addr().String(), other.Owner.Tags["http-port"])
			http.Redirect(w, r, "http://"+owner+r.URL.RequestURI(), http.StatusTemporaryRedirect)
		} else if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	}
}

func TestLongPollGoesThroughUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t, 8, func(*member) func(context.Context, cluster.Shard) {
			return func(ctx context.Context, shard cluster.Shard) {
				shard.Ready()
				<-ctx.Done()
			}
		})
		events := make(chan string)
		client := &http.Client{Transport: roundTripper(func(r *http.Request) *http.Response {
			time.Sleep(time.Millisecond)
			mux, response := http.NewServeMux(), httptest.NewRecorder()
			for _, name := range names {
				if r.URL.Host == s.httpAddr(name) {
					mux.Handle("GET /events/{key}", longPoll(s.get(name).shards, func(string) <-chan string { return events }))
				}
			}
			mux.ServeHTTP(response, r)
			return response.Result()
		})}
		for i, name := range names {
			entry := s.httpAddr(names[(i+1)%len(names)]) // the load balancer avoids the member that stops
			var polls sync.WaitGroup
			for key := range 16 {
				polls.Go(func() { wantEvent(t, client, fmt.Sprintf("http://%s/events/%d", entry, key)) })
			}
			time.Sleep(time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := errors.Join(s.get(name).node.Drain(ctx), s.get(name).node.Close()); err != nil {
				t.Error(err)
			}
			cancel()
			s.start(name)
			time.Sleep(15 * time.Second)
			close(events)
			polls.Wait()
			events = make(chan string)
		}
	})
}

// wantEvent polls until it gets an event. No request may fail.
func wantEvent(t *testing.T, client *http.Client, url string) {
	for status := http.StatusNoContent; status != http.StatusOK; {
		response, err := client.Get(url)
		if err != nil {
			t.Error(err)
			return
		}
		response.Body.Close()
		if status = response.StatusCode; status != http.StatusOK && status != http.StatusNoContent {
			t.Errorf("%s: %s", url, response.Status)
			return
		}
	}
}

// table is a database with the row of one shard, which all members reach.
type table struct {
	mu      sync.Mutex
	row     row
	writers []string // each member that has stored a position after another one
	ended   string   // a member whose process has ended
}

// connection is the database of a member.
type connection struct {
	*table
	member string
}

func (c connection) claim(_ context.Context, shard cluster.Shard) (row, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.member != c.ended {
		c.row.epoch = max(c.row.epoch, shard.Epoch)
	}
	return c.row, nil
}

func (c connection) store(_ context.Context, shard cluster.Shard, position int) (row, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.row.epoch == shard.Epoch && c.member != c.ended {
		c.row.position = position
		c.writers = slices.Compact(append(c.writers, c.member))
	}
	return c.row, nil
}

// wantSteps sleeps, and checks that the position advances in most seconds,
// while the writer changes at most once.
func (db *table) wantSteps(t *testing.T, d time.Duration) {
	t.Helper()
	db.mu.Lock()
	position, writers := db.row.position, len(db.writers)
	db.mu.Unlock()
	time.Sleep(d)
	db.mu.Lock()
	defer db.mu.Unlock()
	if steps, seconds := db.row.position-position, int(d.Seconds()); steps < seconds*9/10 || steps > seconds+1 || len(db.writers) > writers+1 {
		t.Errorf("%d steps in %v, by %v", steps, d, db.writers)
	}
}

// withConsumers calls f when a member consumes, with its name and that of
// another member.
func withConsumers(t *testing.T, f func(t *testing.T, s *service, db *table, owner, other string)) {
	synctest.Test(t, func(t *testing.T) {
		db := &table{row: row{epoch: uint64(time.Now().Add(time.Hour).UnixMicro())}} // from a clock that was ahead
		s := startService(t, 1, func(m *member) func(context.Context, cluster.Shard) {
			return func(ctx context.Context, shard cluster.Shard) { consume(ctx, shard, connection{db, m.name}) }
		})
		db.wantSteps(t, 20*time.Second)
		owner, _ := s.get("a").shards.Owner("")
		f(t, s, db, owner.Name, names[(slices.Index(names, owner.Name)+1)%len(names)])
	})
}

func TestOwnersDoNotTakeTurns(t *testing.T) {
	for _, cutsOwner := range []bool{true, false} {
		withConsumers(t, func(t *testing.T, s *service, db *table, owner, other string) {
			if cutsOwner {
				other = owner
			}
			s.network.Partition([]string{other})
			db.wantSteps(t, 3*time.Minute)
			s.network.Heal()
			db.wantSteps(t, 3*time.Minute)
		})
	}
}

// The members never meet the owner that has replaced theirs in the database.
func TestRefusedOwnerResumes(t *testing.T) {
	withConsumers(t, func(t *testing.T, s *service, db *table, _, other string) {
		s.network.Partition([]string{other})
		db.wantSteps(t, 2*time.Minute)
		db.mu.Lock()
		db.ended = other
		if last := db.writers[len(db.writers)-1]; last != other {
			t.Errorf("the writer is %s, want %s", last, other)
		}
		db.mu.Unlock()
		s.crash(other)
		time.Sleep(time.Minute)
		db.wantSteps(t, time.Minute)
	})
}
