package sim

import (
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/memberlist/memberlist/internal/shared/replica"
	"github.com/memberlist/memberlist/internal/test/longtest"
)

// sentEntry is an entry in a message about shared data; see package replica.
type sentEntry struct {
	deleted, hasTTL  bool
	space            uint32 // identifies the map or topic
	version          uint64
	ttl, age         uint64 // in ms
	writer, key, val string
}

// rewriteEntries calls change for each entry in a message about shared data,
// and returns the message with the changed entries. If change returns false,
// the entry is removed. msg is the message without replica.Prefix.
func rewriteEntries(msg string, change func(e *sentEntry) (keep bool)) string {
	if msg[0] > 2 { // only kinds 1 and 2 contain entries
		return msg
	}
	out, b := []byte(msg[:1]), []byte(msg[1:])
	readNumber := func() uint64 {
		v, n := binary.Uvarint(b)
		b = b[n:]
		return v
	}
	readText := func() string {
		n := readNumber()
		s := string(b[:n])
		b = b[n:]
		return s
	}
	for len(b) > 0 {
		e := sentEntry{deleted: b[0]&1 != 0, hasTTL: b[0]&2 != 0, space: binary.LittleEndian.Uint32(b[1:])}
		flags := b[0]
		b = b[5:]
		e.version = readNumber()
		if e.hasTTL {
			e.ttl, e.age = readNumber(), readNumber()
		}
		e.writer, e.key, e.val = readText(), readText(), readText()
		if !change(&e) {
			continue
		}
		out = binary.LittleEndian.AppendUint32(append(out, flags), e.space)
		out = binary.AppendUvarint(out, e.version)
		if e.hasTTL {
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

// kindHashes is the kind of the messages that contain hashes of single entries.
// Without them a comparison cannot find the entries that differ. See package
// replica.
const kindHashes = 5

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
			if kindOf(m.Msg) == kindDigests {
				m.Msg[len(m.Msg)-1]++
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
		if len(out.Messages) == 1 && kindOf(out.Messages[0].Msg) == kindDigests {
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
