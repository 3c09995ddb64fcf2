package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestWatchPrintsEachChangeOnce(t *testing.T) {
	var history replay
	last := new(view)
	for i, step := range []struct{ events, state, want string }{
		{"joined", "alive", "alive"},
		{"left joined updated died joined", "alive", "left alive dead alive"},
		{"", "alive", ""},
		{"suspected confirmed refuted", "alive", "suspect alive"},
		{"left", "alive", ""}, // the history is ahead of the row
		{"joined", "alive", "left alive"},
		{"", "left", "left"}, // the row is ahead of the history
		{"left joined", "alive", "alive"},
	} {
		v := &view{rows: []row{{Name: "b", State: step.state}}, history: last.history}
		for kind := range strings.FieldsSeq(step.events) {
			v.history = slices.Insert(v.history, 0, event{fmt.Sprint(len(v.history)), "b", kind})
		}
		var got []string
		for _, m := range changedRows(last.rows, v.rows, history.passedStates(v)) {
			got = append(got, m.State)
		}
		if strings.Join(got, " ") != step.want {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
		last = v
	}
}

func TestWatchPrintsTheAddressOfANewProcess(t *testing.T) {
	last, now := []row{{Name: "b", State: "alive", Address: "old"}}, []row{{Name: "b", State: "dead", Address: "new"}}
	var got []string
	for _, m := range changedRows(last, now, map[string][]string{"b": {"suspect", "alive", "left", "alive"}}) {
		got = append(got, m.Address)
	}
	if want := "old old old new new"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPageHasPassedStates(t *testing.T) {
	t.Parallel()
	a, b, _ := startCluster(t)
	p, err := newPage(statusPage(t, a), tlsFiles{}, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	if err := b.Leave(time.Minute); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		v, err := p.view(t.Context())
		if err != nil || time.Now().After(deadline) {
			t.Fatalf("the page does not show that b was alive: %+v, %v", v, err)
		}
		if slices.Contains(new(replay).passedStates(v)["b"], "alive") {
			return
		}
	}
}
