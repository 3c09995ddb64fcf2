package main

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestParseScript(t *testing.T) {
	got, err := parseScript("5s kill 2; agreed r node2;; 30s partition 1 2; 1m q")
	want := []step{
		{text: "5s kill 2", at: 5 * time.Second, command: command{verb: "kill", nodes: []int{2}}},
		{text: "agreed r node2", whenAgreed: true, command: command{verb: "restart", nodes: []int{2}}},
		{text: "30s partition 1 2", at: 30 * time.Second, command: command{verb: "partition", nodes: []int{1, 2}}},
		{text: "1m q", at: time.Minute, command: command{verb: "quit"}},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	for _, wrong := range []string{
		"kill 2", "5s", "5s explode 2", "5s kill", "5s kill two", "5s kill 0", "5s kill 1 2", "5s partition", "5s heal 1",
	} {
		if steps, err := parseScript(wrong); err == nil {
			t.Errorf("%q was read as %+v", wrong, steps)
		}
	}
}

func TestShortCommands(t *testing.T) {
	for text, want := range map[string]string{"k": "kill", "pau": "pause", "par": "partition", "heal": "heal", "KILL": "kill", "Status": "status", "list": "status", "members": "status"} {
		if v, err := findVerb(text); err != nil || v.name != want {
			t.Errorf("%q is %q, %v, want %q", text, v.name, err, want)
		}
	}
	if _, err := findVerb("p"); err == nil || !strings.Contains(err.Error(), "pause and partition") {
		t.Errorf("p may be pause or partition, but the error is %v", err)
	}
}
