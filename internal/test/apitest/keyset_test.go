package apitest

import (
	"bytes"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist"
)

// keySet is a Delegate that replicates a set of keys. Only push/pulls spread them,
// unless it gossips.
type keySet struct {
	gossips   bool          // it queues each new key, except those of a join
	onlyJoins bool          // other push/pulls carry no state
	coding    time.Duration // that it takes to encode or decode a padded state

	keys    sync.Map
	queue   memberlist.TransmitLimitedQueue
	padding atomic.Int64 // further bytes in the state; they are replicated, too
	copies  atomic.Int64 // calls of LocalState
}

func (s *keySet) has(key string) bool {
	_, ok := s.keys.Load(key)
	return ok
}

func (s *keySet) add(key string) {
	if _, isKnown := s.keys.LoadOrStore(key, nil); !isKnown && s.gossips {
		s.queue.QueueBroadcast(numbered(key))
	}
}

func (s *keySet) NodeMeta(int) []byte  { return nil }
func (s *keySet) NotifyMsg(key []byte) { s.add(string(key)) }

func (s *keySet) GetBroadcasts(overhead, limit int) [][]byte {
	return s.queue.GetBroadcasts(overhead, limit)
}

func (s *keySet) LocalState(join bool) (state []byte) {
	s.copies.Add(1)
	if s.onlyJoins && !join {
		return nil
	}
	if s.padding.Load() > 0 {
		time.Sleep(s.coding)
	}
	for key := range s.keys.Range {
		state = append(state, key.(string)+" "...)
	}
	return append(state, make([]byte, 1+s.padding.Load())...)
}

func (s *keySet) MergeRemoteState(state []byte, join bool) {
	keys, padding, _ := bytes.Cut(state, []byte{0})
	if len(padding) > 0 {
		time.Sleep(s.coding)
		s.padding.Store(int64(len(padding)))
	}
	for key := range strings.FieldsSeq(string(keys)) {
		if join {
			s.keys.Store(key, nil)
		} else {
			s.add(key)
		}
	}
}

// A setOption changes a member before it starts.
type setOption func(*keySet, *memberlist.Config)

func gossiping(s *keySet, _ *memberlist.Config) { s.gossips = true }

// rarePushPulls keeps periodic push/pulls from hiding that another one is missing.
func rarePushPulls(_ *keySet, c *memberlist.Config) { c.PushPullInterval = time.Hour }
