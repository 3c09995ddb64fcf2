package replica

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/test/longtest"
)

// A program has filled a map before a second member joins. Long messages take a
// while, and meanwhile both members ask for what they may lack. The hashes of all
// entries, and the entries, must be sent only once: otherwise the work would grow
// faster than the number of entries.
func TestNewMemberReceivesEntriesOnce(t *testing.T) {
	const (
		keys = 2000
		step = 10 * time.Millisecond
	)
	type delayed struct {
		at  time.Duration
		to  string
		msg []byte
	}
	for seed := range uint64(longtest.Pick(10, 30)) {
		random := rand.New(rand.NewPCG(seed, 1))
		delay := step * time.Duration(random.Int64N(int64(pullTimeout/step/2))) // of long messages
		var now time.Duration
		at := func() Time { return Time{Now: now, Wall: 1_700_000_000_000_000 + uint64(now.Microseconds())} }
		names := []string{"first", "new"}
		members, spaces := make(map[string]*Member), make(map[string]*Space)
		for _, name := range names {
			m := NewMember(Options{Self: name, MaxBytes: 64 << 20, TombstoneTTL: time.Hour, MaxBroadcast: 900, Rand: random})
			members[name] = m
			spaces[name], _ = m.Open(Map, "map")
			m.Joined(at(), name)
			m.Start(at())
		}
		members["first"].Settle(at())
		for i := range keys {
			if err := members["first"].Put(at(), spaces["first"], fmt.Sprint(i), "value", 0); err != nil {
				t.Fatal(err)
			}
		}
		members["first"].Take()
		members["first"].Joined(at(), "new")
		members["new"].Joined(at(), "first")

		var waiting []delayed
		sent := make(map[byte]int) // bytes by kind
		for ; now < 10*time.Second && !spaces["new"].Synced(); now += step {
			if now%(250*time.Millisecond) == 0 { // as package cluster does
				members["new"].RequestMissing(at())
			}
			arrived := waiting
			waiting = nil
			for _, m := range arrived {
				if m.at > now {
					waiting = append(waiting, m)
				} else if err := members[m.to].Receive(at(), bytes.TrimPrefix(m.msg, []byte(Prefix))); err != nil {
					t.Fatal(err)
				}
			}
			for i, name := range names {
				members[name].Tick(at())
				out := members[name].Take()
				for _, b := range out.Broadcasts {
					out.Messages = append(out.Messages, Message{To: names[1-i], Msg: b.Msg})
				}
				for _, m := range out.Messages {
					sent[m.Msg[len(Prefix)]] += len(m.Msg)
					arrival := now + step*time.Duration(random.IntN(3))
					if len(m.Msg) > 1200 { // package cluster sends it over a stream
						arrival += delay
					}
					waiting = append(waiting, delayed{arrival, m.To, m.Msg})
				}
			}
		}
		if n := spaces["new"].Len(); n != keys || !spaces["new"].Synced() {
			t.Errorf("seed %d: the new member has %d keys, want %d", seed, n, keys)
		}
		if sent[kindHashes] > 24*keys || sent[kindRequested] > 40*keys {
			t.Errorf("seed %d: %d bytes of hashes and %d of entries were sent for %d keys", seed, sent[kindHashes], sent[kindRequested], keys)
		}
	}
}
