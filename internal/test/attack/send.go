package main

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// Options configure an attack.
type Options struct {
	Target netip.AddrPort // must be a loopback address
	Seed   uint64
	Rate   int // inputs per second; 0 means 2,000
}

// Sent is the result of Send.
type Sent struct {
	Packets, Streams, Bytes int64
	Answers                 int64 // number of streams on which the node replied
}

const (
	// tick is the interval at which inputs are sent.
	tick = 10 * time.Millisecond
	// maxStreams is the maximum number of concurrent streams.
	maxStreams = 64
	// replyTimeout is the minimum time to wait for a reply. It is also the
	// maximum length of a pause within a stream.
	replyTimeout = 200 * time.Millisecond
)

// Send sends inputs to the target until ctx ends. It sends about one in ten
// inputs on a stream, and the others as packets.
func Send(ctx context.Context, c *Corpus, o Options) (Sent, error) {
	if !o.Target.Addr().IsLoopback() {
		return Sent{}, errors.New("the target must be a loopback address")
	}
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(o.Target))
	if err != nil {
		return Sent{}, err
	}
	defer conn.Close()
	s := &sender{corpus: c, o: o, conn: conn, streams: make(chan []byte, maxStreams)}
	var workers sync.WaitGroup
	for i := range maxStreams {
		workers.Go(func() { s.sendStreams(rand.New(rand.NewPCG(o.Seed, uint64(i)+1))) })
	}
	s.run(ctx)
	close(s.streams)
	workers.Wait()
	return Sent{s.packets.Load(), s.streamed.Load(), s.bytes.Load(), s.answers.Load()}, nil
}

// sender is the state of a call to Send.
type sender struct {
	corpus  *Corpus
	o       Options
	conn    *net.UDPConn
	streams chan []byte // the inputs that sendStreams has to send

	packets, streamed, bytes, answers atomic.Int64
}

// run sends Rate inputs per second until ctx ends.
func (s *sender) run(ctx context.Context) {
	r := rand.New(rand.NewPCG(s.o.Seed, 0))
	rate := s.o.Rate
	if rate <= 0 {
		rate = 2000
	}
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	due := 0.0 // number of inputs to send now; the fraction is kept for the next tick
	for {
		for due += float64(rate) * tick.Seconds(); due >= 1; due-- {
			s.sendOne(r)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// sendOne sends one random input as a packet or, in one of ten cases, on a
// stream. If all workers are busy, it sends no stream.
func (s *sender) sendOne(r *rand.Rand) {
	if r.IntN(10) == 0 {
		select {
		case s.streams <- s.pick(r, s.corpus.Streams):
		default:
		}
		return
	}
	b := s.pick(r, s.corpus.Packets)
	if _, err := s.conn.Write(b); err == nil {
		s.packets.Add(1)
		s.bytes.Add(int64(len(b)))
	}
}

// pick selects a random input and returns a mutated copy.
func (s *sender) pick(r *rand.Rand, inputs [][]byte) []byte {
	return mutate(r, inputs[r.IntN(len(inputs))], inputs[r.IntN(len(inputs))])
}

// sendStreams sends the inputs in s.streams, each on a new connection.
func (s *sender) sendStreams(r *rand.Rand) {
	for b := range s.streams {
		s.sendStream(r, b)
	}
}

// sendStream sends b on a new connection and reads the reply. In a third of the
// cases, it pauses at a random position in b. In half of the cases, it closes
// the sending direction before it reads.
func (s *sender) sendStream(r *rand.Rand, b []byte) {
	conn, err := net.DialTimeout("tcp", s.o.Target.String(), time.Second)
	if err != nil {
		return
	}
	defer conn.Close()
	s.streamed.Add(1)
	s.bytes.Add(int64(len(b)))
	conn.SetDeadline(time.Now().Add(2 * replyTimeout)) // for the pause and the reply
	cut := len(b)
	if r.IntN(3) == 0 {
		cut = r.IntN(len(b) + 1)
	}
	conn.Write(b[:cut])
	if cut < len(b) {
		time.Sleep(time.Duration(r.Int64N(int64(replyTimeout))))
		conn.Write(b[cut:])
	}
	if r.IntN(2) == 0 {
		conn.(*net.TCPConn).CloseWrite()
	}
	if n, _ := io.Copy(io.Discard, io.LimitReader(conn, 1<<20)); n > 0 {
		s.answers.Add(1)
	}
}
