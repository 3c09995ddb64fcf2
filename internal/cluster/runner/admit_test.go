package runner

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

var notNested time.Time

func noResponse(context.Context, string, []byte) ([]byte, error) { return nil, nil }

func TestAdmission(t *testing.T) {
	a := newAdmission(time.Second)
	want := func(when string, do, query bool) {
		t.Helper()
		for name, want := range map[string]bool{doQuery: do, "q": query} {
			surveyed, _ := a.admitting(name)
			if got := a.admit(3, name, notNested) != nil; got != want || surveyed.Has(3) != want {
				t.Errorf("%s: query %q is admitted: %v, and by a survey: %v", when, name, got, surveyed.Has(3))
			}
		}
	}
	want("without a gate", false, false)
	g := a.newGate(t.Context(), 3, 1)
	want("while the state loads", false, false)
	g.Open()
	want("without a handler", true, false)
	g.Register("q", noResponse)
	want("with a handler", true, true)
	a.setSuspended(true)
	want("suspended", false, false)
	a.setSuspended(false)
	want("resumed", true, true)
	g.end()
	want("ended", false, false)
	a.newGate(t.Context(), 3, 1).Open()
	want("in the function's next call", true, false)
}

func TestEndingGateAdmitsOlderNestedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAdmission(time.Second)
		g := a.newGate(t.Context(), 0, 1)
		g.Open()
		var nestedAt time.Time
		var handlerCtx context.Context
		a.admit(0, doQuery, notNested).Use(t.Context(), func(ctx context.Context) {
			g.end()
			time.Sleep(time.Minute)
			handlerCtx, nestedAt = ctx, nestedTime(ctx)
			if !a.admits(0, doQuery, nestedAt) {
				t.Error("the gate refuses a call from the handler that it waits for")
			}
			if a.admits(0, doQuery, time.Now()) {
				t.Error("the gate admits a young request, so it may never end")
			}
		})
		<-g.emptied
		if a.admits(0, doQuery, nestedAt) {
			t.Error("the gate admits a request after its last one has returned")
		}
		if !nestedTime(handlerCtx).IsZero() {
			t.Error("a call is nested although its handler has returned")
		}
	})
}
