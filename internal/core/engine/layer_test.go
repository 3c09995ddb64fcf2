package engine

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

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

func TestLayerWaitsOnlyForQuickJoins(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct {
		event       string
		count       int
		takes, want time.Duration
	}{
		{"Ja ", 20, 5 * ms, 100 * ms},
		{"Ja ", 3, maxJoinWait - ms, 3 * (maxJoinWait - ms)},
		{"Ja ", 3, maxJoinWait + ms, maxJoinWait},
		{"Ja ", 100, 30 * ms, maxLayerLag},
		{"Da ", 3, 5 * ms, 0},
	} {
		t.Run(fmt.Sprint(test.count, test.event, test.takes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, closing, received := newInbox(1000, func(string, string) {}, func(Backlog) {}), t.Context().Done(), make(chan time.Time)
				b.AddLayer(func(*Event) {})
				go b.DeliverEvents(closing, func(*Event) { time.Sleep(test.takes) })
				go b.DeliverMessages(closing, func([]byte) { received <- time.Now() })
				for burst := range 2 {
					begun := time.Now()
					b.add(parse(strings.Repeat(test.event, test.count)), 0)
					b.Put(b.Reserve(), [][]byte{[]byte(wire.SharedDataPrefix)})
					if got := (<-received).Sub(begun); got != test.want {
						t.Errorf("after burst %d, the layer's message has waited %v, want %v", burst, got, test.want)
					}
					time.Sleep(time.Minute)
				}
			})
		})
	}
}
