package main

import (
	"bytes"
	"compress/lzw"
	"fmt"
	"slices"
	"time"

	"github.com/memberlist/memberlist/dev/compare/adapter/ours"
	"github.com/memberlist/memberlist/dev/compare/adapter/reference"
	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// aesKey is the key for AES-256 in the benchmarks with encryption.
var aesKey = []byte("0123456789abcdef0123456789abcdef")

// defaultSettings returns the default settings of both libraries, for a node on
// the loopback interface.
func defaultSettings() harness.Settings {
	return harness.Settings{
		Name: "self", Bind: "127.0.0.1", VerifyIncoming: true, VerifyOutgoing: true, Compress: true,
		Protocol: 2, PacketSize: 1400, Timers: harness.LANTimers(),
	}
}

// idleSettings returns defaultSettings without probes, gossip and periodic
// push/pulls.
func idleSettings() harness.Settings {
	s := defaultSettings()
	disableLoops(&s)
	return s
}

// disableLoops disables probes, gossip and periodic push/pulls.
func disableLoops(s *harness.Settings) {
	s.ProbeInterval, s.GossipInterval, s.PushPullInterval = 0, 0, 0
}

// newManualNode starts a node without a network. The benchmark passes packets
// to the node. The returned Counter counts the packets that the node sends.
func newManualNode(library harness.Kind, s harness.Settings) (n harness.ManualNode, sent *harness.Counter, err error) {
	create := reference.NewManualNode
	if library == harness.Ours {
		create = ours.NewManualNode
	}
	sent = harness.NewCounter()
	n, err = create(s, sent)
	return n, sent, err
}

// packetBenchmarks returns the benchmarks of packet processing.
func packetBenchmarks() []benchmark {
	plain, encrypted := idleSettings(), idleSettings()
	encrypted.Key = aesKey
	return []benchmark{
		pingBenchmark("packet in → ack out", plain, plainPacket, 15),
		pingBenchmark("packet in → ack out, compressed", plain, compressedPacket, 15),
		pingBenchmark("packet in → ack out, AES-256", encrypted, encryptedPacket, 15),
		{name: "packet of 16 alives", quantities: []quantity{
			{name: ", new members", unit: "µs CPU", minRatio: 4}, {name: ", known members", unit: "µs CPU", minRatio: 10},
		}, run: receiveAlives},
	}
}

// plainPacket returns a packet with one message.
func plainPacket(msg []byte) ([]byte, error) {
	return new(wire.Frame).AppendPacket(nil, nil, [][]byte{msg})
}

// compressedPacket returns a packet with one compressed message. It does not
// use wire.Frame, which compresses only messages that become shorter.
func compressedPacket(msg []byte) ([]byte, error) {
	var buf bytes.Buffer
	w := lzw.NewWriter(&buf, lzw.LSB, 8)
	if _, err := w.Write(msg); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return (&wire.Compressed{Buf: buf.Bytes()}).Append(nil), nil
}

// encryptedPacket returns an encrypted packet with one message.
func encryptedPacket(msg []byte) ([]byte, error) {
	key, err := wire.NewKey(aesKey)
	if err != nil {
		return nil, err
	}
	return (&wire.Frame{Key: key, SealVersion: 1}).AppendPacket(nil, new(wire.Nonce), [][]byte{msg})
}

// pingBenchmark returns a benchmark that measures the CPU time from the arrival
// of a ping until its ack is sent. newPacket makes a packet from a ping.
func pingBenchmark(name string, s harness.Settings, newPacket func(msg []byte) ([]byte, error), minRatio float64) benchmark {
	run := func(library harness.Kind) ([]float64, error) {
		n, acks, err := newManualNode(library, s)
		if err != nil {
			return nil, err
		}
		defer n.Shutdown()
		const warmUpRounds, rounds, pingsPerRound = 50, 1000, 32
		if _, err := measurePings(n, acks, newPacket, warmUpRounds, pingsPerRound); err != nil { // not measured, because the first acks also carry the node's own alive message
			return nil, err
		}
		cpu, err := measurePings(n, acks, newPacket, rounds, pingsPerRound)
		return []float64{microseconds(cpu) / rounds / pingsPerRound}, err
	}
	return benchmark{name: name, quantities: []quantity{{unit: "µs CPU", minRatio: minRatio}}, run: run}
}

// measurePings passes pings to the node in rounds. A round ends when the node
// has sent an ack for each ping. measurePings returns the CPU time of all
// rounds.
func measurePings(n harness.ManualNode, acks *harness.Counter, newPacket func(msg []byte) ([]byte, error), rounds, pingsPerRound int) (time.Duration, error) {
	packets := make([]any, rounds*pingsPerRound)
	for i := range packets {
		packet, err := newPacket((&wire.Ping{
			SeqNo: uint32(i), Node: "self", SourceAddr: []byte{127, 0, 0, 9}, SourcePort: 7946, SourceNode: "peer",
		}).Append(nil))
		if err != nil {
			return 0, err
		}
		packets[i] = n.Packet(packet)
	}
	return measureCPU(func() error {
		for r := range rounds {
			acks.Expect(pingsPerRound)
			for _, packet := range packets[r*pingsPerRound : (r+1)*pingsPerRound] {
				n.Feed(packet)
			}
			if err := acks.Wait(clusterTimeout); err != nil {
				return err
			}
		}
		return nil
	})
}

func nameOf(i int) string { return fmt.Sprintf("node-%06d", i) }
func addrOf(i int) []byte { return []byte{10, byte(i >> 16), byte(i >> 8), byte(i)} }
func metaOf(i int) []byte { return fmt.Appendf(nil, "role=web zone=%d", i%3) }

// aliveOf returns the alive message of member number i.
func aliveOf(i int) []byte {
	return (&wire.Alive{
		Incarnation: 1, Node: nameOf(i), Addr: addrOf(i), Port: 7946, Meta: metaOf(i), Vsn: protocolVersions,
	}).Append(nil)
}

// The packets with alive messages. They are fed to a node in batches, which fit
// into the queues of both libraries.
const (
	alivePackets    = 300
	alivesPerPacket = 16
	packetsPerBatch = 32
)

// receiveAlives measures the CPU time that a node needs for a packet with 16
// alive messages: first if the members are new, and then if they are known.
func receiveAlives(library harness.Kind) ([]float64, error) {
	joined, checked := harness.NewCounter(), harness.NewCounter()
	s := idleSettings()
	s.Hook = &harness.Hook{Joined: joined.Count}
	if library == harness.Reference {
		s.Hook.CheckedAlive = checked.Count
	}
	n, acks, err := newManualNode(library, s)
	if err != nil {
		return nil, err
	}
	defer n.Shutdown()

	// New members cause join events.
	newMembers, err := measureAlives(n, func(batch []any) error {
		joined.Expect(len(batch) * alivesPerPacket)
		feed(n, batch)
		return joined.Wait(clusterTimeout)
	})
	if err != nil {
		return nil, err
	}

	// Known members cause no events. The reference calls the AliveDelegate
	// for each message, which takes little time. Our library processes
	// packets in order, so the ack to a ping shows that the batch has been
	// processed.
	knownMembers, err := measureAlives(n, func(batch []any) error {
		if library == harness.Reference {
			checked.Expect(len(batch) * alivesPerPacket)
			feed(n, batch)
			return checked.Wait(clusterTimeout)
		}
		acks.Expect(1)
		feed(n, batch)
		n.Feed(n.Packet((&wire.Ping{SeqNo: 1, Node: "self", SourceAddr: []byte{127, 0, 0, 9}, SourcePort: 7946}).Append(nil)))
		return acks.Wait(clusterTimeout)
	})
	return []float64{newMembers, knownMembers}, err
}

// measureAlives calls process for each batch of packets with alive messages. It
// returns the CPU time per packet in µs. process must pass the batch to the
// node and wait until the node has processed it.
func measureAlives(n harness.ManualNode, process func(batch []any) error) (float64, error) {
	batches, err := aliveBatches(n)
	if err != nil {
		return 0, err
	}
	cpu, err := measureCPU(func() error {
		for _, b := range batches {
			if err := process(b); err != nil {
				return err
			}
		}
		return nil
	})
	return microseconds(cpu) / alivePackets, err
}

// feed passes packets to the node.
func feed(n harness.ManualNode, packets []any) {
	for _, p := range packets {
		n.Feed(p)
	}
}

// aliveBatches returns the packets with alive messages, in batches. Each
// message is about another member.
func aliveBatches(n harness.ManualNode) ([][]any, error) {
	var packets []any
	for p := range alivePackets {
		var msgs [][]byte
		for i := range alivesPerPacket {
			msgs = append(msgs, aliveOf(p*alivesPerPacket+i))
		}
		packet, err := new(wire.Frame).AppendPacket(nil, nil, msgs)
		if err != nil {
			return nil, err
		}
		packets = append(packets, n.Packet(packet))
	}
	return slices.Collect(slices.Chunk(packets, packetsPerBatch)), nil
}
