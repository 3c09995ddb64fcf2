package engine

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// The application blocks in its first event. The layer must get everything
// meanwhile, and both must see the order of reception.
func TestLayerGoesAheadOfApplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var layer, app []string
		record := func(to *[]string, what string) {
			mu.Lock()
			defer mu.Unlock()
			*to = append(*to, what)
		}
		want := func(who string, got *[]string, words string) {
			t.Helper()
			synctest.Wait()
			if !slices.Equal(*got, strings.Fields(words)) {
				t.Errorf("the %s has had %q, want %q", who, *got, words)
			}
		}
		b, release, closing := newInbox(1000, func(string, string) {}, func(Backlog) {}), make(chan struct{}), t.Context().Done()
		b.AddLayer(func(e *Event) { record(&layer, format([]Event{*e})) })
		go b.DeliverEvents(closing, func(e *Event) {
			<-release
			record(&app, format([]Event{*e}))
		})
		go b.DeliverMessages(closing, func(msg []byte) {
			if text, ok := strings.CutPrefix(string(msg), wire.SharedDataPrefix); ok {
				record(&layer, text)
			} else {
				record(&app, text)
			}
		})

		b.add(parse("Ja Ca Jb"), 0) // the application has no delegate for conflicts
		b.Put(b.Reserve(), [][]byte{[]byte(wire.SharedDataPrefix + "shared"), []byte("own")})
		b.add(parse("Da"), 0)
		b.FlushFirst(t.Context(), closing)
		want("layer", &layer, "Ja Ca Jb shared Da")
		flushed := false
		go func() {
			b.Flush(t.Context(), closing)
			flushed = true
		}()
		if want("application", &app, ""); flushed || b.Len() != 2 {
			t.Errorf("while the application blocks, Flush has returned: %v, and %d events wait, want 2", flushed, b.Len())
		}
		close(release)
		if want("application", &app, "Ja Jb own Da"); !flushed {
			t.Error("Flush has not returned")
		}
	})
}
