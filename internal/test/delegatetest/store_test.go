package delegatetest

// This file has a last-write-wins store for the tests of TestDelegate. Its traits are
// mistakes, and the shapes that correct programs have.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

type starter = func(*testing.T, *memberlist.Config) memberlisttest.Replica

type traits []string

func (t traits) has(name string) bool { return slices.Contains(t, name) }

func encode(v any) []byte {
	b, _ := json.Marshal(v)
	return b
}

func create(t *testing.T, conf *memberlist.Config) *memberlist.Memberlist {
	list, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// every calls f regularly, and never stops.
func every(d time.Duration, f func()) {
	go func() {
		for range time.Tick(d) {
			f()
		}
	}()
}

type named struct {
	name string
	msg  []byte
}

func (n named) Name() string                        { return n.name }
func (n named) Message() []byte                     { return n.msg }
func (named) Invalidates(memberlist.Broadcast) bool { return false }
func (named) Finished()                             {}

type entry struct {
	Key, Value, Writer string // an empty Value is a tombstone
	Time               int64
}

type store struct {
	traits
	name   string
	list   *memberlist.Memberlist
	outbox memberlist.Outbox
	queue  memberlist.TransmitLimitedQueue

	mu           sync.Mutex
	entries      map[string]entry
	dirty        map[string]bool // keys for the next batch
	buffer       []byte
	latestMerged entry // by MergeRemoteState
}

// lww returns a store with the given traits.
func lww(names ...string) starter {
	return func(t *testing.T, conf *memberlist.Config) memberlisttest.Replica {
		s := &store{traits: names, name: conf.Name, entries: map[string]entry{}, dirty: map[string]bool{}}
		if s.has("own entry") {
			key := fmt.Sprint(s.name, time.Now().Unix())
			s.entries[key] = entry{Key: key, Value: "up", Time: 1}
		}
		if !s.has("no delegate") {
			conf.Delegate = s
		}
		if !s.has("queue") && !s.has("direct") {
			conf.Outbox = &s.outbox
		}
		s.list = create(t, conf)
		if s.has("heartbeats") {
			every(700*time.Millisecond, func() { _ = s.set(s.name, fmt.Sprint(time.Now().UnixMilli())) })
		}
		if s.has("brief tombstones") {
			every(time.Second, s.sweep)
		}
		if s.has("each second") {
			every(time.Second, s.sendBatch)
		} else if s.has("batches") {
			every(250*time.Millisecond, s.sendBatch)
		}
		return memberlisttest.Replica{List: s.list, Write: s.write, Read: s.read}
	}
}

// with returns a program that first changes its Config.
func with(change func(*memberlist.Config), start starter) starter {
	return func(t *testing.T, conf *memberlist.Config) memberlisttest.Replica {
		change(conf)
		return start(t, conf)
	}
}

// wrapped returns a program whose Replica is changed.
func wrapped(start starter, change func(*memberlisttest.Replica)) starter {
	return func(t *testing.T, conf *memberlist.Config) memberlisttest.Replica {
		r := start(t, conf)
		change(&r)
		return r
	}
}

func (s *store) write(r *rand.Rand) error {
	key, value := fmt.Sprint("k", r.IntN(1_000_000)), fmt.Sprint(r.IntN(1000))
	if s.has("large") {
		key, value = key[:2], strings.Repeat(value+" ", 800)
	}
	if s.has("windows") { // it only hides expired entries
		key = key[:2]
	}
	if r.IntN(3) == 0 && !s.has("no deletes") {
		value = ""
	}
	if s.has("toggles") { // its own key
		if key, value = s.name, "on"; strings.Contains(s.read(), key+"=on") {
			value = "off"
		}
	}
	return s.set(key, value)
}

func (s *store) set(key, value string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := entry{key, value, s.name, max(time.Now().UnixNano(), s.entries[key].Time+1)}
	if s.has("skips idle writes") && s.entries[key].Value == value {
		return nil
	}
	if s.has("same version") {
		e.Time = 1
		delete(s.entries, key)
	}
	s.merge(e)
	if s.has("no put") || s.has("no put of deletes") && value == "" {
		return nil
	}
	return s.send(e, true)
}

func (s *store) read() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []string
	for _, e := range s.entries {
		if e.Value != "" && (!s.has("windows") || time.Unix(0, e.Time).Unix() == time.Now().Unix()) {
			all = append(all, e.Key+"="+e.Value)
		}
	}
	if !s.has("unsorted") {
		slices.Sort(all)
	}
	return strings.Join(all, " ")
}

// merge reports whether e was new.
func (s *store) merge(e entry) bool {
	old, isKnown := s.entries[e.Key]
	order := cmp.Compare(e.Time, old.Time)
	switch {
	case s.has("no version") && e != old:
		order = 1
	case s.has("same value is not new") && e.Value != "" && e.Value == old.Value:
		order = 0
	case s.has("no tombstone for unknown keys") && e.Value == "" && !isKnown:
		order = 0
	case !s.has("no tie-break"):
		order = cmp.Or(order, cmp.Compare(e.Writer, old.Writer), cmp.Compare(e.Value, old.Value))
	}
	if order <= 0 {
		return false
	}
	s.entries[e.Key] = e
	if s.has("no tombstones") && e.Value == "" {
		delete(s.entries, e.Key)
		return isKnown
	}
	return true
}

func (s *store) send(e entry, isOwn bool) error {
	key, msg := e.Key, encode(e)
	if s.has("one key") {
		key = "entry"
	}
	if s.has("also direct") && isOwn {
		if member, ok := s.list.Member("node1"); ok {
			go s.list.SendReliable(member, msg)
		}
	}
	switch {
	case s.has("batches"):
		s.dirty[e.Key] = true
	case s.has("direct") && isOwn:
		for _, member := range s.list.Members() {
			go s.list.SendReliable(member, msg)
		}
	case s.has("queue") && (isOwn || len(msg) <= 1394): // nodes forward large broadcasts
		s.queue.QueueBroadcast(named{key, msg})
	case isOwn:
		return s.outbox.Put(key, msg)
	default:
		s.outbox.Forward(key, msg)
	}
	return nil
}

func (s *store) sweep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.entries, func(_ string, e entry) bool {
		return e.Value == "" && time.Since(time.Unix(0, e.Time)) > 25*time.Second
	})
}

func (s *store) sendBatch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.dirty {
		if err := s.outbox.Put(key, encode(s.entries[key])); errors.Is(err, memberlist.ErrShutdown) {
			return
		}
	}
	clear(s.dirty)
}

// receive merges an entry from NotifyMsg or MergeRemoteState, as where says.
func (s *store) receive(e entry, where string) {
	isNew := s.merge(e)
	if isNew && where != "NotifyMsg" {
		s.latestMerged = e
	}
	if isNew && s.has("restamps") {
		e.Time++
		s.entries[e.Key] = e
	}
	if s.has("forwards only the key in " + where) {
		e = entry{Key: e.Key}
	}
	if isNew && !s.has("no forward") && !s.has("no forward in "+where) || s.has("forwards all in "+where) {
		_ = s.send(e, false)
	}
}

func (s *store) NotifyMsg(msg []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.has("deadlock"):
		s.read()
	case s.has("slow"):
		time.Sleep(5 * time.Millisecond)
	}
	var e entry
	switch {
	case json.Unmarshal(msg, &e) != nil:
	case s.has("ignores messages"):
	case s.has("drops in large clusters") && s.name == "node20":
	case s.has("takes echo for conflict") && e.Writer == s.name && e.Value != "":
		delete(s.entries, e.Key)
	case s.has("adds a message to the state") && e.Value != "" && s.latestMerged == e:
		e.Value += e.Value
		s.entries[e.Key] = e
	default:
		s.receive(e, "NotifyMsg")
	}
}

func (s *store) MergeRemoteState(state []byte, join bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []entry
	if json.Unmarshal(state, &all) != nil || s.has("merges only joins") && !join {
		return
	}
	if s.has("replaces at join") && join {
		clear(s.entries)
	}
	for _, e := range all {
		s.receive(e, fmt.Sprint("merge ", join))
	}
}

func (s *store) LocalState(bool) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.Collect(maps.Values(s.entries))
	if s.has("omits tombstones") {
		all = slices.DeleteFunc(all, func(e entry) bool { return e.Value == "" })
	}
	if s.has("omits others' writes") {
		all = slices.DeleteFunc(all, func(e entry) bool { return e.Writer != s.name })
	}
	if s.has("reuses buffer") {
		s.buffer = append(s.buffer[:0], encode(all)...)
		return s.buffer
	}
	return encode(all)
}

func (s *store) GetBroadcasts(overhead, limit int) [][]byte {
	if s.has("endless") {
		return [][]byte{[]byte("status")}
	}
	return s.queue.GetBroadcasts(overhead, limit)
}

func (s *store) NodeMeta(int) []byte { return nil }
