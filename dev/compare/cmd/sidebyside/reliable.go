package main

import (
	"io"
	"net"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// reliableBenchmarks returns the benchmarks of SendReliable between two nodes of
// this process.
func reliableBenchmarks() []benchmark {
	return []benchmark{
		{name: "reliable messages of 1 KB, one after another", quantities: []quantity{
			{name: ": time each", unit: "µs"}, {name: ": CPU each", unit: "µs CPU"},
		}, run: func(library harness.Kind) ([]float64, error) { return sendReliable(library, 1024, 2000) }},
		{name: "reliable messages of 100 bytes; the reference is a bare TCP connection", pairs: 25, quantities: []quantity{
			{name: ": time each", unit: "µs", maxVsReference: 1.25}, {name: ": CPU each", unit: "µs CPU", maxVsReference: 1.25},
		}, run: func(library harness.Kind) ([]float64, error) {
			const size, messages = 100, 10000
			if library == harness.Reference {
				return sendOverBareTCP(size, messages)
			}
			return sendReliable(library, size, messages)
		}},
	}
}

// sendReliable measures messages that one node sends to another.
func sendReliable(library harness.Kind, size, messages int) ([]float64, error) {
	received := harness.NewCounter()
	nodes, shutdown, err := startNodes(library, 2, func(s *harness.Settings) {
		s.Hook = &harness.Hook{Message: func([]byte) { received.Count() }}
	})
	if err != nil {
		return nil, err
	}
	defer shutdown()
	if err := formCluster(nodes); err != nil {
		return nil, err
	}
	msg, send := sampleText(size), nodes[0].ReliableSender(nodes[1].Name())
	return measureMessages(messages, received, func() error { return send(msg) })
}

// sendOverBareTCP measures the least that an acknowledged message takes: it is
// written to an open connection, and the receiver answers with one byte.
func sendOverBareTCP(size, messages int) ([]float64, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	received := harness.NewCounter()
	go acknowledgeAll(listener, size, received)
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	msg := sampleText(size)
	return measureMessages(messages, received, func() (err error) {
		if _, err = conn.Write(msg); err == nil {
			_, err = conn.Read(msg[:1])
		}
		return err
	})
}

// acknowledgeAll accepts one connection and answers each message on it. After an
// error it closes the connection, which the sender reports.
func acknowledgeAll(listener net.Listener, size int, received *harness.Counter) {
	conn, err := listener.Accept()
	if err != nil {
		return
	}
	defer conn.Close()
	for msg := make([]byte, size); err == nil; {
		if _, err = io.ReadFull(conn, msg); err == nil {
			received.Count()
			_, err = conn.Write(msg[:1])
		}
	}
}

// measureMessages calls send for each message. It returns the time and the CPU
// time per message until all are received.
func measureMessages(messages int, received *harness.Counter, send func() error) ([]float64, error) {
	received.Expect(messages)
	var took time.Duration
	cpu, err := measureCPU(func() error {
		defer func(began time.Time) { took = time.Since(began) }(time.Now())
		for range messages {
			if err := send(); err != nil {
				return err
			}
		}
		return received.Wait(clusterTimeout)
	})
	return []float64{microseconds(took) / float64(messages), microseconds(cpu) / float64(messages)}, err
}
