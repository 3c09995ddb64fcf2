package kvtest

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// smallStore has room for the tombstones of four minutes of churn.
var smallStore = cluster.Options{Dir: "/data", MaxBytes: 24 << 10}

// churn adds and deletes a key in every other second.
func churn(t *testing.T, c counting, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end) && !t.Failed(); time.Sleep(2 * time.Second) {
		key := fmt.Sprint(time.Now().UnixNano())
		want(t, errOf(c.Add(t.Context(), key, 1, 0)), nil)
		want(t, c.Delete(t.Context(), key), nil)
	}
}

// wantFormat checks the version in a member's file of names. Older releases read only 1.
func (f *fleet) wantFormat(member string, version int) {
	f.t.Helper()
	file, err := f.disks[member].Open("/data/names", os.O_RDONLY)
	if err != nil {
		f.t.Fatal(err)
	}
	defer file.Close()
	content, _ := io.ReadAll(io.NewSectionReader(file, 0, 64))
	if !strings.HasPrefix(string(content), fmt.Sprintf("memberlist data %d\n", version)) {
		f.t.Errorf("the names of %s begin with %q, want the version %d", member, content, version)
	}
}

func TestAbsentVoterDoesNotFillKV(t *testing.T) {
	longtest.Require(t)
	run(t, func(t *testing.T, f *fleet) {
		const keys = 20
		a, b, c := f.startVoters(smallStore)
		for i := range keys {
			want(t, errOf(a.Add(t.Context(), fmt.Sprint(i), 1, 0)), nil)
		}
		want(t, c.node.Close(), nil)
		for i := range keys / 2 {
			want(t, a.Delete(t.Context(), fmt.Sprint(i)), nil)
		}
		churn(t, a, 6*time.Minute)
		a.node.Close()
		b.node.Close()
		f.wantFormat("a", 2)
		f.wantFormat("b", 2)

		b, c = f.counting("b", smallStore, withVoters), f.counting("c", smallStore, withVoters)
		a = f.counting("a", smallStore, withVoters)
		f.start(a.node, b.node, c.node)
		for i := range keys {
			if _, err := c.Get(t.Context(), fmt.Sprint(i)); i < keys/2 {
				want(t, err, cluster.ErrNotFound)
			} else {
				want(t, err, nil)
			}
		}
		churn(t, c, 3*time.Minute)
		for _, name := range voters {
			f.wantFormat(name, 1)
		}
	})
}

func TestGoneClientDoesNotFillKV(t *testing.T) {
	longtest.Require(t)
	run(t, func(t *testing.T, f *fleet) {
		a, _, _ := f.startVoters(smallStore)
		client := f.counting("web", smallStore, cluster.KVOptions{Voters: voters, Client: true})
		f.start(client.node)
		want(t, client.node.Close(), nil)
		churn(t, a, 6*time.Minute)
		f.wantFormat("a", 1)
	})
}
