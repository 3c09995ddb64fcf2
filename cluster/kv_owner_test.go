package cluster

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/testutil/disktest"
)

// The others may have deleted the key while the owner was absent.
func TestKVOwnerRevealsNoDoubtedValue(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		n := c.new("n0")
		sessions := OpenKV[string](n, "sessions", KVOptions{})
		c.mustStart(n)
		for _, key := range []string{"doubted", "trusted"} {
			_, err := sessions.Put(t.Context(), key, "v", 0)
			mustSucceed(t, err)
		}
		data := &sessions.store.data.space.Map
		n.updateStore(func(m *replica.Member, _ replica.Time) { m.Store.Doubt(data, data.Find("doubted")) })

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got, err := sessions.Get(ctx, "trusted"); got.Value != "v" || err != nil {
			t.Errorf("another key has %+v, %v", got, err)
		}
		if got, err := sessions.Get(ctx, "doubted"); got.Value != "" || err == nil || errors.Is(err, ErrNotFound) {
			t.Errorf("the doubted key has %+v, %v, want a failed call", got, err)
		}
		for key, err := range sessions.Keys(t.Context(), "", "") {
			if err == nil {
				t.Errorf("Keys yields %q, want a failed call", key)
			}
		}
		n.updateStore(func(m *replica.Member, _ replica.Time) { m.Store.RemoveDoubted(data) })
		if got, err := sessions.Get(t.Context(), "doubted"); !errors.Is(err, ErrNotFound) {
			t.Errorf("the key has turned out to be deleted, but has %+v, %v", got, err)
		}
	})
}

// kvMember is a member that has opened a KV, with a disk that can fail.
type kvMember struct {
	*KV[string]
	files *disktest.FS
}

// startKVVoters starts the voters n0, n1 and n2 together.
func (c *testCluster) startKVVoters() map[string]kvMember {
	voters, members := []string{"n0", "n1", "n2"}, make(map[string]kvMember)
	var starting sync.WaitGroup
	c.dir = "/nodes"
	for _, name := range voters {
		n, files := c.new(name), disktest.New()
		n.disk.fs = files
		members[name] = kvMember{OpenKV[string](n, "sessions", KVOptions{Voters: voters}), files}
		starting.Go(func() {
			if err := n.Start(c.t.Context()); err != nil {
				c.t.Error(err)
			}
		})
	}
	starting.Wait()
	return members
}

// It does not matter which two of the three disks store a write.
func TestKVWriteNeedsMostDisks(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		members := c.startKVVoters()
		put := func(timeout time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			_, err := members["n0"].Put(ctx, "k", "v", 0)
			return err
		}
		mustSucceed(t, put(time.Minute))
		o, _ := members["n0"].store.shards.Owner("k")
		owner, other := members[o.Name], members["n1"]
		if o.Name == "n1" {
			other = members["n2"]
		}
		fail := func(string, string) error { return syscall.EIO }

		owner.files.Before(fail)
		if err := put(time.Second); err != nil {
			t.Errorf("without the owner's disk: %v", err)
		}
		other.files.Before(fail)
		if err := put(time.Second); err == nil {
			t.Error("a write succeeds with one disk")
		}
		time.AfterFunc(time.Second/2, func() { owner.files.Before(nil) })
		if err := put(10 * time.Second); err != nil {
			t.Errorf("after the owner's disk has recovered: %v", err)
		}
		other.files.Before(nil)
	})
}

// The deletion is lost if the power fails now.
func TestKeysRevealsNoUnconfirmedChange(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		members := c.startKVVoters()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := members["n0"].Put(ctx, "k", "v", 0)
		mustSucceed(t, err)
		time.Sleep(5 * time.Second) // until all shards run
		for _, m := range members {
			m.files.Before(func(string, string) error { return syscall.EIO })
			defer m.files.Before(nil)
		}
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go members["n0"].Delete(ctx, "k")
		time.Sleep(time.Second / 10)
		for range members["n0"].Keys(ctx, "", "") { // the key or an error
			return
		}
		t.Error("Keys omits a key whose deletion no voter has stored")
	})
}
