package swim

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// newLargeCluster returns a machine in a cluster of n members, and the rows of
// its table. The other members are called node-00002, node-00003 and so on.
func newLargeCluster(t testing.TB, n int) (*testMachine, []wire.Row) {
	m := newTestMachine(t)
	for i := 2; i <= n; i++ {
		m.Alive(m.now, aliveOf(fmt.Sprintf("node-%05d", i), i, 1))
		m.takeOutput()
	}
	return m, m.Rows(nil)
}

// BenchmarkAliveKnownNothingNew handles an alive message that contains nothing
// new.
func BenchmarkAliveKnownNothingNew(b *testing.B) {
	m, _ := newLargeCluster(b, 1000)
	a := aliveOf("node-00500", 500, 1)
	b.ReportAllocs()
	for b.Loop() {
		m.Alive(m.now, a)
	}
}

func BenchmarkPingToAck(b *testing.B) {
	m, _ := newLargeCluster(b, 1000)
	ip := addrOf(500).Addr().As4()
	p := &wire.Ping{SeqNo: 9, Node: "a", SourceAddr: ip[:], SourcePort: 7946, SourceNode: "node-00500"}
	from := Arrival{Addr: addrOf(500)}
	b.ReportAllocs()
	for b.Loop() {
		m.Ping(m.now, from, p, nil)
		m.takeOutput()
	}
}

// BenchmarkProbeRound measures one probe interval of a node in a cluster of
// 1,000 members.
func BenchmarkProbeRound(b *testing.B) {
	m, _ := newLargeCluster(b, 1000)
	m.run(2*time.Second, nil)
	m.takeOutput()
	b.ReportAllocs()
	for b.Loop() {
		m.advance(time.Second)
		m.Tick(m.now)
		m.Ack(m.now, &wire.Ack{SeqNo: m.asks.probe.seq})
		m.takeOutput()
	}
}

func BenchmarkTickWithNothingDue(b *testing.B) {
	m, _ := newLargeCluster(b, 1000)
	b.ReportAllocs()
	for b.Loop() {
		m.Tick(m.now)
	}
}

func BenchmarkMergeUnchanged10000(b *testing.B) {
	m, rows := newLargeCluster(b, 10_000)
	rows = encodedRows(b, rows)
	b.ReportAllocs()
	for b.Loop() {
		m.Merge(m.now, rows)
	}
}

// encodedRows encodes and decodes rows. The strings and slices of the result
// refer to one buffer, like those of a received table.
func encodedRows(t testing.TB, rows []wire.Row) []wire.Row {
	var b []byte
	for i := range rows {
		b = rows[i].Append(b)
	}
	got := make([]wire.Row, len(rows))
	for i := range got {
		rest, err := got[i].DecodeNext(b)
		if err != nil {
			t.Fatal(err)
		}
		b = rest
	}
	return got
}

// BenchmarkCheck10000 checks whether the versions in 10,000 rows are
// compatible.
func BenchmarkCheck10000(b *testing.B) {
	m, rows := newLargeCluster(b, 10_000)
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := m.Check(rows, addrOf(3)); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkRows10000(b *testing.B) {
	m, rows := newLargeCluster(b, 10_000)
	b.ReportAllocs()
	for b.Loop() {
		rows = m.Rows(rows[:0])
	}
}

func BenchmarkSampleThreeOf10000(b *testing.B) {
	m, _ := newLargeCluster(b, 10_000)
	b.ReportAllocs()
	for b.Loop() {
		m.sample(3, nil, isAlive)
	}
}

func BenchmarkBytesPerMember(b *testing.B) {
	const members = 10_000
	for b.Loop() {
		b.ReportMetric(bytesPerMember(b, members), "B/member")
	}
}

// bytesPerMember measures the memory that a machine in a large cluster needs
// per member.
func bytesPerMember(t testing.TB, members int) float64 {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	m, _ := newLargeCluster(t, members)
	m.DropBroadcasts()
	m.out, m.Machine.out = Output{}, Output{} // the memory of outputs does not count
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(m)
	return (float64(after.HeapAlloc) - float64(before.HeapAlloc)) / float64(members)
}
