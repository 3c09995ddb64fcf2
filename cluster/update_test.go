package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/peers"
)

type (
	grant        struct{ User, Role string }
	sharingGrant struct {
		User, Role string
		MayShare   bool
	}
)

var annMayShare = []sharingGrant{{"ann", "editor", true}, {"cy", "editor", true}}

func replaceFirst(l []grant) ([]grant, error) { l[0].User = "bob"; return l, nil }

// wantRefusal fails unless an update has returned the field, a reason, and the way out.
func wantRefusal(t *testing.T, err error, reason string) {
	t.Helper()
	for _, want := range []string{"[0].MayShare", reason, "Declare the field"} {
		if !errors.Is(err, ErrUndecodable) || !strings.Contains(err.Error(), want) {
			t.Fatalf("Update returns %v, want ErrUndecodable with %q", err, want)
		}
	}
}

func TestUpdateDropsOnlyRemovedFields(t *testing.T) {
	t.Parallel()
	const settled = peers.UnreachableTimeout + time.Second
	run(t, 2, func(t *testing.T, c *testCluster) {
		older, newer := OpenMap[[]grant](c.nodes[0], "acl"), OpenMap[[]sharingGrant](c.nodes[1], "acl")
		update := func() error {
			return older.Update("k", func(l []grant, _ bool) ([]grant, error) { return replaceFirst(l) })
		}
		mustSucceed(t, newer.Put("k", annMayShare), c.nodes[1].Sync(t.Context()))
		wantRefusal(t, update(), `member "n1" reads it`)

		c.net.Partition([]string{"n0"}, []string{"n1"})
		wantRefusal(t, update(), `member "n1" may read it`)
		time.Sleep(settled + time.Minute)
		wantRefusal(t, update(), "neither returned nor been removed")
		c.net.Heal()
		c.eventually(5*time.Minute, "the partition heals", func() bool { return len(c.nodes[0].Members(Filter{})) == 2 })

		time.Sleep(settled)
		mustSucceed(t, c.nodes[1].Close())
		time.Sleep(time.Second)
		wantRefusal(t, update(), "may be restarting")
		joined := OpenMap[[]grant](c.start("n2"), "acl")
		wantRefusal(t, joined.Update("k", func(l []grant, _ bool) ([]grant, error) { return replaceFirst(l) }), "may be restarting")

		time.Sleep(settled)
		mustSucceed(t, update())
		const want = `[{"User":"bob","Role":"editor"},{"User":"cy","Role":"editor","MayShare":true}]`
		if got, _ := OpenMap[string](c.start("n3"), "acl").Get("k"); got != want {
			t.Errorf("the value is %s, want %s", got, want)
		}
	})
}

// The newer member is a client, so it has the KV's type, but not its map.
func TestKVUpdateKeepsUnknownFields(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		ctx, a, b := t.Context(), c.new("n0"), c.new("n1")
		older := OpenKV[[]grant](a, "acl", KVOptions{AllowSplitBrain: true})
		newer := OpenKV[[]sharingGrant](b, "acl", KVOptions{AllowSplitBrain: true, Client: true})
		c.add(a)
		c.add(b)
		check := func(want string) {
			t.Helper()
			if got, err := newer.Get(ctx, "k"); err != nil || fmt.Sprint(got.Value) != want {
				t.Fatalf("the value is %v, %v; want %s", got.Value, err, want)
			}
		}
		mustSucceed(t, errorOf(newer.Put(ctx, "k", annMayShare, 0)))
		wantRefusal(t, errorOf(older.Update(ctx, "k", replaceFirst)), `member "n1" reads it`)
		check("[{ann editor true} {cy editor true}]")

		item, err := older.Update(ctx, "k", func(l []grant) ([]grant, error) { return l[1:], nil })
		mustSucceed(t, err)
		check("[{cy editor true}]")
		mustSucceed(t, errorOf(older.CompareAndSwap(ctx, "k", item.Revision, item.Value)))
		check("[{cy editor false}]")
	})
}
