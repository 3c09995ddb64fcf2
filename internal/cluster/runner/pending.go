package runner

import (
	"slices"
	"strings"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// Pending collects the messages and records of several steps, so that they share
// packets and a write to the disk. Nothing waits for a timer: whoever makes the
// steps calls Group.Flush afterwards. The zero value is empty.
type Pending struct {
	packets []shardPacket
	records []shardRecord
}

// shardPacket is an encoded message and its receiver.
type shardPacket struct {
	to           string
	msg          []byte
	alsoByStream bool
}

// shardRecord is a record that some Shards must store.
type shardRecord struct {
	of *Shards
	shards.Record
}

// takeFrom moves the contents of another Pending to this one.
func (p *Pending) takeFrom(other *Pending) {
	p.packets, p.records = append(p.packets, other.packets...), append(p.records, other.records...)
	clear(other.packets)
	other.packets, other.records = other.packets[:0], nil
}

// Flush sends the messages of a Pending, and begins to store its records. The
// Pending must not be used afterwards.
func (g *Group) Flush(out *Pending) {
	if len(out.records) > 0 {
		go g.store(out.records)
	}
	slices.SortStableFunc(out.packets, func(a, b shardPacket) int { return strings.Compare(a.to, b.to) })
	var shared [][]byte
	for i, p := range out.packets {
		if p.alsoByStream { // the network may be dropping long packets
			g.host.Send(p.to, p.msg, true)
		} else {
			shared = append(shared, p.msg)
		}
		if isLast := i+1 == len(out.packets) || out.packets[i+1].to != p.to; isLast {
			g.host.SendAll(p.to, shared)
			shared = shared[:0]
		}
	}
}
