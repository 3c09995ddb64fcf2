package manualtest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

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
