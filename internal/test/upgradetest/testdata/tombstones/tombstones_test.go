package tombstones

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/test/upgradetest/testdata/tombstones/current"
	"github.com/memberlist/memberlist/internal/test/upgradetest/testdata/tombstones/old"
	"github.com/memberlist/memberlist/memberlisttest"
)

// The map has room for about half of these tombstones.
func TestDeletesDoNotFillTheMap(t *testing.T) {
	const keys, lifetimes = 200_000, 4
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, memberlisttest.NewNetwork(t), current.Start, current.Start)
		for i := range keys {
			members[i%2].request(fmt.Sprint("PUT /kv/", i), http.StatusNoContent)
			members[i%2].request(fmt.Sprint("DELETE /kv/", i), http.StatusNoContent)
			if i%100 == 0 {
				time.Sleep(100 * lifetimes * current.TTL / keys)
			}
		}
		time.Sleep(2 * current.TTL)
		wantEmpty(t, members)
	})
}

// The old member offers its tombstones in each push/pull. They still delete the
// values that a member brings back after a long outage, but do not return.
func TestOldMemberKeepsItsTombstones(t *testing.T) {
	const keys = 100
	synctest.Test(t, func(t *testing.T) {
		network := memberlisttest.NewNetwork(t)
		network.SetAll(memberlisttest.Conditions{Latency: time.Millisecond, Loss: 0.05})
		programs := []program{old.Start}
		for range 11 {
			programs = append(programs, current.Start)
		}
		members := startCluster(t, network, programs...)
		for i := range keys {
			members[0].request(fmt.Sprint("PUT /kv/", i), http.StatusNoContent)
		}
		time.Sleep(5 * time.Second)
		network.Partition([]string{"n1"})
		for i := range keys {
			members[2*(i%2)].request(fmt.Sprint("DELETE /kv/", i), http.StatusNoContent)
		}
		time.Sleep(3 * current.TTL)
		wantEmpty(t, members[2:])

		network.Heal()
		time.Sleep(5 * time.Minute)
		for range 10 {
			wantEmpty(t, members[1:])
			time.Sleep(30 * time.Second)
		}
		members[1].request("PUT /kv/0", http.StatusNoContent)
		time.Sleep(5 * time.Second)
		for _, m := range members {
			m.request("GET /kv/0", http.StatusOK)
			m.request("GET /kv/1", http.StatusNotFound)
		}
	})
}

type program func(*memberlist.Config) (http.Handler, *memberlist.Memberlist, error)

type member struct {
	t    *testing.T
	conf *memberlist.Config
	api  http.Handler
}

// startCluster starts a member with each program.
func startCluster(t *testing.T, network *memberlisttest.Network, programs ...program) (members []member) {
	for i, start := range programs {
		conf := memberlist.DefaultLANConfig()
		conf.Name = fmt.Sprint("n", i)
		conf.Transport, conf.LogOutput = network.Transport(conf.Name), io.Discard
		api, list, err := start(conf)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { list.Shutdown() })
		if _, err := list.Join([]string{network.Addr("n0")}); err != nil {
			t.Fatal(err)
		}
		members = append(members, member{t, conf, api})
	}
	time.Sleep(10 * time.Second)
	return members
}

// request serves a request such as "GET /kv", and checks the status.
func (m member) request(line string, status int) {
	method, path, _ := strings.Cut(line, " ")
	r, err := http.NewRequest(method, path, strings.NewReader("x"))
	if err != nil {
		m.t.Fatal(err)
	}
	w := httptest.NewRecorder()
	if m.api.ServeHTTP(w, r); w.Code != status {
		m.t.Fatalf("%s on %s: status %d, want %d: %s", line, m.conf.Name, w.Code, status, w.Body)
	}
}

// wantEmpty checks that the members have neither values nor tombstones.
func wantEmpty(t *testing.T, members []member) {
	t.Helper()
	for _, m := range members {
		if state := m.conf.Delegate.LocalState(false); string(state) != "null" {
			t.Fatalf("%s has a state of %d bytes: %.200s", m.conf.Name, len(state), state)
		}
	}
}
