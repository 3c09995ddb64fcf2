package manualtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

// No tenant sees the notes of another, even if its name begins the other's.
func TestTenantsHaveTheirOwnPrefixes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		notes := make(map[string]*cluster.Map[string])
		s := startService(t, 1, func(m *member) func(context.Context, cluster.Shard) {
			notes[m.name] = cluster.OpenMap[string](m.node, "notes")
			return func(ctx context.Context, _ cluster.Shard) { <-ctx.Done() }
		})
		tenants := []string{"", "shop", "shop2", "shop/eu", "shop%2Feu"}
		for _, tenant := range tenants {
			check(t, addNote(t.Context(), s.get("b").node, notes["b"], tenant, "eu/1", tenant))
		}
		s.crash("b")
		time.Sleep(time.Minute)
		for _, tenant := range tenants {
			if got := maps.Collect(listNotes(notes["c"], tenant)); len(got) != 1 || got[prefixOf(tenant)+"eu/1"] != tenant {
				t.Errorf("tenant %q has the notes %q", tenant, got)
			}
		}
	})
}

// saveNote and readNote use a map per tenant, as the end of the recipe describes.
func saveNote(ctx context.Context, node *cluster.Node, tenant, id, text string) error {
	notes := cluster.OpenMap[string](node, "notes/"+tenant) // the same map in each call
	if err := notes.Put(id, text); err != nil {             // the first call loads it
		return err
	}
	return node.Sync(ctx)
}

// readNote uses Lookup, because Get cannot report that the map is not loaded.
func readNote(node *cluster.Node, tenant, id string) (text string, ok bool, err error) {
	return cluster.OpenMap[string](node, "notes/"+tenant).Lookup(id)
}

// Each member saves the notes of other tenants. Then all processes are replaced, and
// one is cut off.
func TestTenantsKeepTheirNotes(t *testing.T) {
	const tenants = 12
	synctest.Test(t, func(t *testing.T) {
		s := startService(t, 1, func(*member) func(context.Context, cluster.Shard) {
			return func(ctx context.Context, _ cluster.Shard) { <-ctx.Done() }
		})
		for i := range tenants {
			check(t, saveNote(t.Context(), s.get(names[i%len(names)]).node, fmt.Sprint(i), "first", fmt.Sprint("of ", i)))
		}
		for _, name := range names {
			if name == "b" {
				s.crash(name)
			} else {
				check(t, s.get(name).node.Close())
			}
			s.start(name)
			time.Sleep(5 * time.Second)
		}
		s.network.Partition([]string{"c"})
		time.Sleep(30 * time.Second)
		for i := range tenants {
			if text, _, err := readNote(s.get("a").node, fmt.Sprint(i), "first"); text != fmt.Sprint("of ", i) || err != nil {
				t.Errorf("the note of tenant %d is %q, %v", i, text, err)
			}
			if err := saveNote(t.Context(), s.get("c").node, fmt.Sprint(i), "first", "stale"); !errors.Is(err, cluster.ErrNotLoaded) {
				t.Errorf("the member that is cut off saves a note of tenant %d with the result %v", i, err)
			}
		}
	})
}
