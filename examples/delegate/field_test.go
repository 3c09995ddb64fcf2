package main

// This file tests the advice on adding a field, in the comment of entry. The
// example itself plays the older release.

import (
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// manyPushPulls is long enough for each pair of three members to have a push/pull.
const manyPushPulls = 10 * time.Minute

// typedEntry is the entry of the next release.
type typedEntry struct {
	entry
	Type string `json:"FieldOfNextRelease"` // entry must not know it, whichever fields you add there
}

// newer follows the advice: Type comes last, and the empty string loses.
func (e typedEntry) newer(old typedEntry) bool {
	return e.entry.newer(old.entry) || !old.entry.newer(e.entry) && e.Type > old.Type
}

// typedStore is a member of the next release, reduced to one key.
type typedStore struct {
	list   *memberlist.Memberlist
	outbox memberlist.Outbox
	mu     sync.Mutex
	latest typedEntry
}

// startTyped starts a member of the next release, which joins the seed.
func startTyped(t *testing.T, network *memberlisttest.Network, name, seed string) *typedStore {
	s, conf := new(typedStore), memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, network.Transport(name), io.Discard
	conf.Delegate, conf.Outbox = s, &s.outbox
	list, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	s.list = list
	t.Cleanup(func() { s.list.Shutdown() })
	if _, err := s.list.Join([]string{network.Addr(seed)}); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *typedStore) get() typedEntry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest
}

// write writes the key, and waits until that has spread.
func (s *typedStore) write(value, typ string) {
	s.merge(typedEntry{entry{Key: "k", Value: []byte(value), Time: time.Now().UnixNano()}, typ})
	time.Sleep(spreadTime)
}

func (s *typedStore) merge(e typedEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.newer(s.latest) {
		s.latest = e
		msg, _ := json.Marshal(e) // cannot fail with these types
		s.outbox.Forward(e.Key, msg)
	}
}

func (s *typedStore) NodeMeta(int) []byte             { return nil }
func (s *typedStore) GetBroadcasts(int, int) [][]byte { return nil }

func (s *typedStore) NotifyMsg(msg []byte) {
	var e typedEntry
	if json.Unmarshal(msg, &e) == nil {
		s.merge(e)
	}
}

func (s *typedStore) LocalState(bool) []byte {
	state, _ := json.Marshal([]typedEntry{s.get()}) // cannot fail with these types
	return state
}

func (s *typedStore) MergeRemoteState(state []byte, _ bool) {
	var entries []typedEntry
	if json.Unmarshal(state, &entries) == nil && len(entries) > 0 {
		s.merge(entries[0])
	}
}

func wantTyped(t *testing.T, value, typ string, stores ...*typedStore) {
	t.Helper()
	for _, s := range stores {
		if e := s.get(); string(e.Value) != value || e.Type != typ {
			t.Errorf("%s has %q of type %q, want %q of type %q", s.list.LocalNode().Name, e.Value, e.Type, value, typ)
		}
	}
}

func TestPushPullRestoresAddedField(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memberlisttest.NewNetwork(t)
		old := startMember(t, network, "old")
		writer := startTyped(t, network, "writer", "old")
		writer.write("blue", "color")

		network.Partition([]string{"writer"})
		reader := startTyped(t, network, "reader", "old")
		wantTyped(t, "blue", "", reader)
		network.Heal()
		time.Sleep(manyPushPulls)
		wantTyped(t, "blue", "color", writer, reader)

		request(t, old, "PUT /kv/k", "7", http.StatusNoContent) // a later write wins without the field
		time.Sleep(spreadTime)
		wantTyped(t, "7", "", writer, reader)
	})
}

// The writer leaves, so its successor gets the entry from the seed. In the first
// deploy that is an older member. In the second it has the field, but never sets it.
func TestAddedFieldOutlivesWriterOnlyInSecondDeploy(t *testing.T) {
	for deploy, want := range map[string]string{"first": "", "second": "color"} {
		synctest.Test(t, func(t *testing.T) {
			network := memberlisttest.NewNetwork(t)
			if deploy == "first" {
				startMember(t, network, "seed")
			} else {
				startTyped(t, network, "seed", "seed")
			}
			writer := startTyped(t, network, "writer", "seed")
			writer.write("blue", "color")
			if err := writer.list.Leave(stopTimeout); err != nil {
				t.Fatal(err)
			}
			writer.list.Shutdown()
			wantTyped(t, "blue", want, startTyped(t, network, "successor", "seed"))
		})
	}
}
