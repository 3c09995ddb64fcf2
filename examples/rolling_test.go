package examples_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// instance is a process of examples/service, as a load balancer sees it.
type instance struct {
	mu             sync.RWMutex // held for reading during a request
	process        *process
	service, admin string // service is "" while it gets no requests
	gossip         string
	databaseDown   atomic.Bool
	databaseURL    string
}

// getBody returns the body of a response with the wanted status.
func getBody(url string, want int) (string, error) {
	response, err := http.Get(url)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != want {
		err = fmt.Errorf("%s: %s: %s", url, response.Status, body)
	}
	return string(body), err
}

// awaitReady waits until the readiness probe of an instance has a status.
func (in *instance) awaitReady(t *testing.T, status int) {
	t.Helper()
	for begun := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		_, err := getBody("http://"+in.admin+"/ready", status)
		if err == nil {
			return
		}
		if time.Since(begun) > proctest.Patience {
			t.Fatal(err)
		}
	}
}

// route makes the load balancer send requests to an address, or none for "".
func (in *instance) route(service string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.service = service
}

// serviceIsUpdated restarts three instances one by one under load. Then the database
// of one of them fails, and the others are restarted again. Each request has a new
// key, so it needs a database.
func serviceIsUpdated(t *testing.T, dir programDir) {
	instances := make([]instance, 3)
	start := func(i int) {
		in := &instances[i]
		in.process = dir.start(t, "service", "-name", fmt.Sprint("s", i), "-bind", "127.0.0.1", "-port", "0", "-http", "127.0.0.1:0", "-admin", "127.0.0.1:0",
			"-database", in.databaseURL, instances[(i+1)%3].gossip, instances[(i+2)%3].gossip)
		addresses := in.process.Expect(` service at (\S+), status page at (\S+), other instances join (\S+)$`)
		in.admin, in.gossip = addresses[2], addresses[3]
		in.awaitReady(t, http.StatusOK)
		in.route(addresses[1])
	}
	restart := func(i int) {
		instances[i].route("") // as during preStop in Kubernetes
		instances[i].process.Signal(syscall.SIGTERM)
		instances[i].process.WantExit(0)
		start(i)
	}
	for i := range instances {
		database := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if instances[i].databaseDown.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			fmt.Fprint(w, r.URL.Path)
		}))
		t.Cleanup(database.Close)
		instances[i].databaseURL = database.URL
		start(i)
	}

	var requests atomic.Int64
	var done atomic.Bool
	var clients sync.WaitGroup
	defer func() {
		done.Store(true)
		clients.Wait()
		t.Logf("%d requests", requests.Load())
	}()
	for i := range instances {
		clients.Go(func() {
			for in := &instances[i]; !done.Load() && !t.Failed(); time.Sleep(2 * time.Millisecond) {
				if in.mu.RLock(); in.service != "" {
					path := fmt.Sprint("/", requests.Add(1))
					if body, err := getBody("http://"+in.service+"/items"+path, http.StatusOK); err != nil || body != path+"\n" {
						t.Errorf("s%d: %q, %v", i, body, err)
					}
				}
				in.mu.RUnlock()
			}
		})
	}
	for i := range instances {
		restart(i)
	}
	instances[2].databaseDown.Store(true)
	instances[2].awaitReady(t, http.StatusServiceUnavailable)
	instances[2].route("") // a load balancer follows the readiness probe
	restart(0)
	restart(1)
	instances[2].databaseDown.Store(false)
	instances[2].awaitReady(t, http.StatusOK)
}

// schedulerIsUpdated restarts three instances one by one, the only seed first. Then
// the database of one of them fails.
func schedulerIsUpdated(t *testing.T, dir programDir) {
	database, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer database.Close()
	seed := freeAddress(t)
	var all []*process
	start := func(i int) *process {
		args := []string{"-name", fmt.Sprint("s", i), "-bind", "127.0.0.1", "-every", "20ms", "-port", "0"}
		switch i {
		case 0:
			_, args[len(args)-1], _ = net.SplitHostPort(seed)
		case 2:
			args = append(args, "-database", database.Addr().String())
		}
		p := dir.start(t, "scheduler", append(args, seed)...)
		p.Expect(` customer-`)
		all = append(all, p)
		return p
	}
	stop := func(p *process) {
		p.Signal(syscall.SIGTERM)
		p.WantExit(0)
	}
	running := []*process{start(0), start(1), start(2)}
	for i := range running {
		stop(running[i])
		running[i] = start(i)
	}
	database.Close()
	running[2].Expect(`check of this node fails`)
	for _, p := range running {
		stop(p)
	}

	ranOn := make(map[string]*process)
	for _, p := range all {
		for _, job := range regexp.MustCompile(`(?m)^\S+ customer-\d+`).FindAllString(p.Output(), -1) {
			if ranOn[job] != nil {
				t.Fatalf("%s has run on %s and on %s", job, ranOn[job].Name, p.Name)
			}
			ranOn[job] = p
		}
	}
	t.Logf("%d jobs", len(ranOn))
}
