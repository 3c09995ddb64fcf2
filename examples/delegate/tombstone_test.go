package main

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/memberlisttest"
)

// shortenTTL sets tombstoneTTL to ten minutes until the test ends.
func shortenTTL(t *testing.T) {
	before := tombstoneTTL
	tombstoneTTL = 10 * time.Minute
	t.Cleanup(func() { tombstoneTTL = before })
}

func TestExpiryMakesRoom(t *testing.T) {
	shortenTTL(t)
	synctest.Test(t, func(t *testing.T) {
		s := startCluster(t, memberlisttest.NewNetwork(t), 1)[0]
		var err error
		key := strings.Repeat("x", valueSize)
		for i := 0; err == nil; i++ {
			err = s.write(entry{Key: fmt.Sprint(key, i), Deleted: true})
		}
		time.Sleep(tombstoneTTL)
		request(t, s, "PUT /kv/new"+key, key, http.StatusInsufficientStorage)
		time.Sleep(sweepInterval)
		request(t, s, "PUT /kv/new"+key, key, http.StatusNoContent)
	})
}

func TestDeleteLastsAsLongAsItsTombstone(t *testing.T) {
	shortenTTL(t)
	for outage, want := range map[time.Duration]string{
		8 * time.Minute:  `{"kept":"x"}`,
		11 * time.Minute: `{"deleted":"x","kept":"x"}`,
	} {
		synctest.Test(t, func(t *testing.T) {
			network := memberlisttest.NewNetwork(t)
			stores := startCluster(t, network, 3)
			request(t, stores[0], "PUT /kv/kept", "x", http.StatusNoContent)
			request(t, stores[0], "PUT /kv/deleted", "x", http.StatusNoContent)
			time.Sleep(time.Second)
			network.Partition([]string{"n2"})
			request(t, stores[0], "DELETE /kv/deleted", "", http.StatusNoContent)
			time.Sleep(outage)

			network.Heal()
			time.Sleep(5 * time.Minute)
			for _, s := range stores {
				if got := request(t, s, "GET /kv", "", http.StatusOK); got != want+"\n" {
					t.Errorf("after an outage of %v, %s has %s", outage, s.name, got)
				}
				if state := s.LocalState(false); bytes.Contains(state, []byte(`"Deleted":true`)) {
					t.Errorf("after an outage of %v, %s still has the tombstone: %s", outage, s.name, state)
				}
			}
		})
	}
}

// Such tombstones come from a member with a longer TTL, or with a clock that is behind.
func TestExpiredTombstoneOnlyDeletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stores := startCluster(t, memberlisttest.NewNetwork(t), 3)
		time.Sleep(10 * time.Second)
		stores[0].NotifyMsg(entry{Key: "known", Time: 1}.encode())
		time.Sleep(time.Second)
		wantKey(t, stores, "known", "is late")

		stores[0].NotifyMsg(entry{Key: "unknown", Deleted: true, Time: 2}.encode())
		if stores[0].list.Stats().Queued["outbox"] != 0 {
			t.Error("the tombstone of an unknown key is forwarded")
		}
		stores[0].NotifyMsg(entry{Key: "known", Deleted: true, Time: 2}.encode())
		time.Sleep(time.Second)
		for _, s := range stores {
			request(t, s, "GET /kv/known", "", http.StatusNotFound)
		}
	})
}
