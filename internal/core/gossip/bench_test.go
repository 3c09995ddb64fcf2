package gossip

import (
	"fmt"
	"testing"
)

var queuedCounts = []int{100, 10_000, 100_000}

// filledQueue returns a queue with n messages of 60 to 100 bytes.
func filledQueue(n int) *Queue[int] {
	var q Queue[int]
	for i := range n {
		q.Add(Message[int]{Name: fmt.Sprint("node-", i), Body: repeatByte(i, 60+i%41), Owner: i}, nil)
	}
	return &q
}

// BenchmarkTake takes the messages for one packet. They stay in the queue,
// because there is no transmit limit. The relevant result is ns/message.
func BenchmarkTake(b *testing.B) {
	for _, n := range queuedCounts {
		b.Run(fmt.Sprintf("queued=%d", n), func(b *testing.B) {
			q := filledQueue(n)
			dst, taken := make([][]byte, 0, 256), 0
			b.ReportAllocs()
			for b.Loop() {
				room := PacketRoom(1400)
				dst, _ = q.Take(dst[:0], nil, &room, noTransmitLimit)
				taken += len(dst)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(taken), "ns/message")
		})
	}
}

// BenchmarkDrain takes the messages for one packet after another, until the
// queue is empty. The transmit limit is that of a cluster with n members and a
// RetransmitMult of 4.
func BenchmarkDrain(b *testing.B) {
	for _, n := range queuedCounts {
		b.Run(fmt.Sprintf("queued=%d", n), func(b *testing.B) {
			var dst [][]byte
			var finished []int
			taken := 0
			for b.Loop() {
				b.StopTimer()
				q := filledQueue(n)
				b.StartTimer()
				for q.Len() > 0 {
					room := PacketRoom(1400)
					dst, finished = q.Take(dst[:0], finished[:0], &room, TransmitLimit(4, n))
					taken += len(dst)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(taken), "ns/message")
		})
	}
}

// BenchmarkTakeOne takes only one message per packet. So it measures the time
// of one search in the queue.
func BenchmarkTakeOne(b *testing.B) {
	for _, n := range queuedCounts {
		b.Run(fmt.Sprintf("queued=%d", n), func(b *testing.B) {
			q := filledQueue(n)
			dst := make([][]byte, 0, 256)
			b.ReportAllocs()
			for b.Loop() {
				room := PacketRoom(80) // too short for two messages, which have at least 60 bytes each
				dst, _ = q.Take(dst[:0], nil, &room, noTransmitLimit)
			}
		})
	}
}

// BenchmarkAdd adds a message that replaces the queued one with the same name.
func BenchmarkAdd(b *testing.B) {
	for _, n := range queuedCounts {
		b.Run(fmt.Sprintf("queued=%d", n), func(b *testing.B) {
			q := filledQueue(n)
			m := Message[int]{Name: "node-7", Body: repeatByte(7, 67)}
			finished := make([]int, 0, 1)
			b.ReportAllocs()
			for b.Loop() {
				finished = q.Add(m, finished[:0])
			}
		})
	}
}

// BenchmarkPack fills packets with one required message, broadcasts and user
// messages. The relevant result is ns/message, the time per broadcast or user
// message.
func BenchmarkPack(b *testing.B) {
	var broadcasts Supplier = queueSupplier{filledQueue(10_000), noTransmitLimit}
	var user UserQueue
	var packer Packer
	required := [][]byte{repeatByte(1, 40)}
	userMsg := repeatByte(2, 100)
	messages := 0
	b.ReportAllocs()
	for b.Loop() {
		for user.Len() < 4 {
			user.Put(userMsg)
		}
		messages += len(pack(&packer, 1400, required, broadcasts, &user)) - len(required)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(messages), "ns/message")
}
