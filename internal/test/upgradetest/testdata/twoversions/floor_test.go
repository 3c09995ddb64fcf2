package twoversions

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
)

// Two voters evict tombstones without the third one, which returns as the release. They
// cannot be rolled back before that, because the release would accept its deleted keys.
func TestKVEvictsWithoutVoterOfRelease(t *testing.T) {
	for _, isCutOff := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			k := newKVHistory(t)
			k.startAll(k.small, k.small, k.earlier, k.earlier, k.small)
			if isCutOff {
				k.net.Partition([]string{"c"})
				time.Sleep(30 * time.Second)
			} else {
				k.check(k.members["c"].node.Close())
			}
			k.deleteAll()
			k.churn(fillTime)

			if isCutOff {
				k.net.Heal()
			} else {
				k.check(k.members["a"].node.Close())
				refused := k.earlier(k.history, "a").node
				if err := refused.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "newer version") {
					t.Fatalf("the rollback of a gives the error %v", err)
				}
				_ = refused.Close() // it has not started
				k.net.Crash("a")    // detaches its transport
				k.start(k.small, "a")
				k.start(k.earlier, "c")
			}
			k.readAllFor(time.Minute)

			time.Sleep(3 * time.Minute)
			for _, name := range []string{"a", "b"} {
				k.check(k.members[name].node.Close())
				k.start(k.earlier, name)
				k.readAllFor(10 * time.Second)
			}
		})
	}
}

// small is kvHistory.current with a store that holds the tombstones of some minutes.
func (k *kvHistory) small(h *history, name string) member {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, h.net.Transport(name), io.Discard
	node := cluster.New(conf, cluster.Options{Seeds: h.seeds, Dir: h.dirOf(name), MaxBytes: maxBytes})
	counters := cluster.OpenCounters(node, "counters", cluster.KVOptions{Voters: names, Client: name == "client"})
	k.stores[name] = storeOf(counters, cluster.ErrNotFound)
	return member{node: node}
}

// deleteAll deletes the keys of kvHistory.work, except for the first four.
func (k *kvHistory) deleteAll() {
	for i := 4; i < 24; i++ {
		key := fmt.Sprint("key-", i)
		if item, exists := k.items[key]; exists {
			k.check(k.stores["a"].del(k.t.Context(), key, item.Revision))
			delete(k.items, key)
		}
	}
}

// churn creates and deletes further keys.
func (k *kvHistory) churn(d time.Duration) {
	for i := range int(d / pause) {
		key := fmt.Sprint("churn-", i)
		item, err := k.stores["a"].add(k.t.Context(), key, 1, 0)
		k.check(err)
		k.check(k.stores["a"].del(k.t.Context(), key, item.Revision))
		time.Sleep(pause)
	}
}

// readAllFor compares the keys of kvHistory.work with the model, again and again.
func (k *kvHistory) readAllFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		for i := range 24 {
			k.read(k.t.Context(), k.stores["b"], fmt.Sprint("key-", i))
		}
	}
}
