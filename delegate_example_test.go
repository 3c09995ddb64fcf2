package memberlist_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
)

// An entry is one value of a store, and the message that announces it.
type entry struct {
	Key, Value string
	Version    uint64
}

// newer orders the entries of a key in the same way on all members.
func (e entry) newer(old entry) bool {
	return e.Version > old.Version || e.Version == old.Version && e.Value > old.Value
}

// A store is a replicated map.
type store struct {
	mu      sync.Mutex
	entries map[string]entry
	outbox  memberlist.Outbox
}

// Set is a local write.
func (s *store) Set(key, value string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := entry{key, value, s.entries[key].Version + 1}
	msg, _ := json.Marshal(e) // an entry can always be encoded
	if err := s.outbox.Put(key, msg); err != nil {
		return err
	}
	s.entries[key] = e
	return nil
}

func (s *store) Get(key string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.entries[key].Value
}

// merge keeps and forwards an entry if it is new to this member.
func (s *store) merge(e entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.newer(s.entries[e.Key]) {
		s.entries[e.Key] = e
		msg, _ := json.Marshal(e)
		s.outbox.Forward(e.Key, msg)
	}
}

func (s *store) NotifyMsg(msg []byte) {
	var e entry
	if json.Unmarshal(msg, &e) == nil {
		s.merge(e)
	}
}

func (s *store) LocalState(join bool) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	state, _ := json.Marshal(slices.Collect(maps.Values(s.entries)))
	return state
}

func (s *store) MergeRemoteState(state []byte, join bool) {
	var entries []entry
	if json.Unmarshal(state, &entries) != nil {
		return
	}
	for _, e := range entries {
		s.merge(e)
	}
}

func (s *store) NodeMeta(limit int) []byte                  { return nil }
func (s *store) GetBroadcasts(overhead, limit int) [][]byte { return nil }

// startStore starts a member with an empty store, on a free port of loopback.
func startStore(name string) (*store, *memberlist.Memberlist) {
	s := &store{entries: make(map[string]entry)}
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort = name, "127.0.0.1", 0
	conf.Delegate, conf.Outbox = s, &s.outbox
	conf.LogOutput = io.Discard
	list, err := memberlist.Create(conf)
	if err != nil {
		log.Fatal(err)
	}
	return s, list
}

// Two members replicate a map. The new member gets the earlier writes from
// LocalState, and the Outbox sends each later one.
func ExampleDelegate() {
	a, listA := startStore("a")
	defer listA.Shutdown()
	if err := a.Set("color", "blue"); err != nil {
		log.Fatal(err)
	}

	b, listB := startStore("b")
	defer listB.Shutdown()
	if _, err := listB.Join([]string{listA.LocalNode().Address()}); err != nil {
		log.Fatal(err)
	}
	if err := listB.WaitReady(context.Background()); err != nil {
		log.Fatal(err)
	}
	fmt.Println("b reads", b.Get("color"))

	if err := b.Set("color", "green"); err != nil {
		log.Fatal(err)
	}
	for a.Get("color") == "blue" { // Set does not wait for the other members
		time.Sleep(time.Millisecond)
	}
	fmt.Println("a reads", a.Get("color"))
	// Output:
	// b reads blue
	// a reads green
}
