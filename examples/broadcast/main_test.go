package main

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// startCluster starts 20 members without periodic push/pulls, which would hide
// mistakes in forwarding.
func startCluster(t *testing.T) (sets []*set) {
	network := memberlisttest.NewNetwork(t, memberlisttest.WithSeed(1))
	for i := range 20 {
		s, conf := new(set), memberlist.DefaultLANConfig()
		conf.Name, conf.LogOutput, conf.PushPullInterval = fmt.Sprint("n", i), io.Discard, 0
		conf.Label, conf.Delegate, conf.Transport = "words", s, network.Transport(conf.Name)
		list, err := memberlist.Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { list.Shutdown() })
		if _, err := list.Join([]string{network.Addr("n0")}); err != nil {
			t.Fatal(err)
		}
		sets = append(sets, s)
	}
	time.Sleep(10 * time.Second)
	return sets
}

func TestWordReachesAllMembers(t *testing.T) {
	longest := strings.Repeat("x", maxWord)
	synctest.Test(t, func(t *testing.T) {
		sets := startCluster(t)
		sets[0].NotifyMsg([]byte(longest))
		time.Sleep(time.Second)
		for i, s := range sets {
			if _, ok := s.words.Load(longest); !ok {
				t.Errorf("n%d lacks the word", i)
			}
			if queued := s.queue.NumQueued(); queued > 0 {
				t.Errorf("n%d still gossips %d words", i, queued)
			}
		}
	})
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
