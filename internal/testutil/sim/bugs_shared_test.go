package sim

import (
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// sentEntry is an entry in a message about shared data; see package replica.
type sentEntry struct {
	deleted          bool
	version          uint64
	ttl, age         uint64 // in ms
	writer, key, val string
}

// The kinds of messages that the bugs change; see package replica. Without the
// hashes of single entries, a comparison cannot find those that differ.
const (
	kindBroadcast = 16
	kindBurst     = 17
	kindRequested = 18
	kindHashes    = 22
)

// rewriteEntries calls change for each entry in a message about shared data,
// and returns the message with the changed entries. If change returns false,
// the entry is removed. msg is the message without replica.Prefix.
func rewriteEntries(msg string, change func(e *sentEntry) (keep bool)) string {
	const flagDeleted, flagTTL, flagSpace = 1, 2, 8
	b := []byte(msg[1:])
	take := func(n int) (taken []byte) {
		taken, b = b[:n], b[n:]
		return taken
	}
	number := func() uint64 {
		v, n := binary.Uvarint(b)
		take(n)
		return v
	}
	text := func() string { return string(take(int(number()))) }
	switch msg[0] {
	case kindBroadcast:
	case kindBurst:
		_, _, _ = take(4), text(), text()
		take(4 * int(binary.LittleEndian.Uint16(take(2))))
	case kindRequested:
		_, _, _, _ = take(4), text(), take(1), number()
	default:
		return msg
	}
	out, space := []byte(msg[:len(msg)-len(b)]), []byte(nil)
	for len(b) > 0 {
		flags := take(1)[0]
		if rest := b; flags&flagSpace != 0 {
			_, _ = take(1), text()
			space = rest[:len(rest)-len(b)]
		}
		e := sentEntry{deleted: flags&flagDeleted != 0, version: number()}
		if flags&flagTTL != 0 {
			e.ttl, e.age = number(), number()
		}
		e.writer, e.key, e.val = text(), text(), text()
		if !change(&e) {
			continue
		}
		out = binary.AppendUvarint(append(append(out, flags|flagSpace), space...), e.version)
		if flags&flagTTL != 0 {
			out = binary.AppendUvarint(binary.AppendUvarint(out, e.ttl), e.age)
		}
		for _, s := range []string{e.writer, e.key, e.val} {
			out = append(binary.AppendUvarint(out, uint64(len(s))), s...)
		}
	}
	return string(out)
}

// rewriteReceived injects a bug: modify changes each entry that a node
// receives. If modify returns false, the node ignores the entry.
func rewriteReceived(modify func(n *Node, e *sentEntry) (keep bool)) *hooks {
	return &hooks{receive: func(n *Node, msg string) string {
		return rewriteEntries(msg, func(e *sentEntry) bool { return modify(n, e) })
	}}
}

// kindOf returns the kind of a message that begins with replica.Prefix.
func kindOf(msg []byte) byte { return msg[len(replica.Prefix)] }

// sharedBugs are bugs in the handling of shared data, each with the invariant
// that it must violate.
var sharedBugs = []struct {
	name     string
	hooks    *hooks
	violates *Invariant
}{
	{"comparisons end early", &hooks{data: func(_ *Node, out *replica.Output) {
		out.Messages = slices.DeleteFunc(out.Messages, func(m replica.Message) bool { return kindOf(m.Msg) == kindHashes })
	}}, invSharedAgree},
	{"deletions are as old as the value", rewriteReceived(func(_ *Node, e *sentEntry) bool {
		if e.deleted {
			e.version--
		}
		return true
	}), invSharedDeleted},
	{"versions are rounded to seconds", rewriteReceived(func(_ *Node, e *sentEntry) bool {
		e.version -= e.version % 1e6 // a version is a time in microseconds
		return true
	}), invSharedOverride},
	{"entries have no age", rewriteReceived(func(_ *Node, e *sentEntry) bool {
		e.age = 0
		return true
	}), invSharedLifetime},
	{"digests differ", &hooks{data: func(_ *Node, out *replica.Output) {
		for _, m := range out.Messages {
			if kindOf(m.Msg) == kindSummary || kindOf(m.Msg) == kindDigests && len(m.Msg) > 40 {
				m.Msg[len(m.Msg)-2]++ // in the last digest
			}
		}
	}}, invSharedQuiet},
	{"some changes are not reported", &hooks{data: func(n *Node, out *replica.Output) {
		if n.sim.steps%8 == 0 {
			out.Changes = nil
		}
	}}, invSharedWatch},
	{"changes are reported twice", &hooks{data: func(_ *Node, out *replica.Output) {
		out.Changes = append(out.Changes, out.Changes...)
	}}, invSharedOnce},
	{"messages are not repeated", &hooks{data: func(_ *Node, out *replica.Output) {
		out.Messages = nil
	}}, invSharedOnce},
	{"a restarted member ignores its earlier value", rewriteReceived(func(n *Node, e *sentEntry) bool {
		return e.key != n.Name || e.writer != n.Name
	}), invSharedOwn},
	{"the disk loses the latest record of the map", &hooks{disk: func(records [][]byte) [][]byte {
		return records[:max(0, len(records)-2)] // the last one has no entries
	}}, invSharedStored},
	{"stores have no limit", &hooks{replica: func(o *replica.Options) { o.MaxBytes *= 100 }}, invSharedBounds},
	{"digests are sent ten times", &hooks{data: func(_ *Node, out *replica.Output) {
		if len(out.Messages) == 1 && kindOf(out.Messages[0].Msg) == kindSummary {
			out.Messages = slices.Repeat(out.Messages, 10)
		}
	}}, invSharedBounds},
}

// firstSharedSeed is the first seed of tests that need any run with shared data.
// The run with seed 1 takes several times as long.
const firstSharedSeed uint64 = 2

// TestSeededSharedBugs injects each bug into random runs. The corresponding
// invariant must detect it.
func TestSeededSharedBugs(t *testing.T) {
	if longtest.Race() {
		t.Skip("a simulation has only one goroutine")
	}
	seeds := longtest.Pick[uint64](20, seedsPerBug)
	tested := make(map[*Invariant]bool)
	for _, bug := range sharedBugs {
		tested[bug.violates] = true
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			hooks := *bug.hooks
			hooks.only = bug.violates
			first := firstSharedSeed
			if bug.hooks.replica != nil { // only this run has so much data
				first = 15
			}
			for seed := first; seed < first+seeds; seed++ {
				_, err := startSharedRun(seed, &hooks, nil, nil)
				if v := (*Violation)(nil); errors.As(err, &v) {
					t.Logf("seed %d, after %v: %s", seed, v.At, v.Text)
					return
				}
			}
			t.Errorf("not caught by %d seeds", seeds)
		})
	}
	for _, inv := range sharedInvariants() {
		if !tested[inv] {
			t.Errorf("%q has no seeded bug", inv.Name)
		}
	}
}
