package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

func TestDelegate(t *testing.T) {
	memberlisttest.TestDelegate(t, func(t *testing.T, conf *memberlist.Config) memberlisttest.Replica {
		s := new(set)
		conf.Label, conf.Delegate = "words", s
		list, err := memberlist.Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		go func() { s.joined.Store(list.WaitReady(t.Context()) == nil) }()
		write := func(r *rand.Rand) error {
			word := fmt.Sprint(r.IntN(1000))
			if r.IntN(50) == 0 { // the longest that fits into a packet
				word += strings.Repeat("x", maxWord-len(word))
			}
			s.NotifyMsg([]byte(word))
			return nil
		}
		read := func() string { return fmt.Sprint(slices.Sorted(strings.FieldsSeq(string(s.LocalState(false))))) }
		return memberlisttest.Replica{List: list, Write: write, Read: read}
	}, memberlisttest.WithSeed(1))
}

func TestPushPullQueuesFewChanges(t *testing.T) {
	for name, test := range map[string]struct {
		state        string
		join, joined bool
		queued       int
	}{
		"few changes":    {state: "known " + numbers(maxChanges), queued: maxChanges},
		"many changes":   {state: numbers(maxChanges + 1)},
		"a long word":    {state: strings.Repeat("x", maxWord+1)},
		"the first join": {state: "new", join: true},
		"a later join":   {state: "new", join: true, joined: true, queued: 1},
	} {
		s := new(set)
		s.add("known")
		s.joined.Store(test.joined)
		s.MergeRemoteState([]byte(test.state), test.join)
		if queued := s.queue.NumQueued(); queued != test.queued {
			t.Errorf("%s: %d words are queued, want %d", name, queued, test.queued)
		}
		for word := range strings.FieldsSeq(test.state) {
			if _, ok := s.words.Load(word); !ok {
				t.Errorf("%s: %.10q is not stored", name, word)
			}
		}
	}
}

// numbers returns a state with n words.
func numbers(n int) (state string) {
	for i := range n {
		state += fmt.Sprintln(i)
	}
	return state
}
