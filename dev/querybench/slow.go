package main

// This file has the rows with limited bandwidth. Both sides run on the network
// of package memberlisttest.

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/dev/numfmt"
	"github.com/memberlist/memberlist/memberlisttest"
)

const (
	slowHeader = "| bandwidth | queue | callers | size | failed | calls/s, queries | calls/s, `net/http` | ratio |\n" +
		"|---|--:|--:|--:|--:|--:|--:|--:|"
	// slowTurn is the time for which each side begins calls: many round trips,
	// even with a full queue.
	slowTurn = 5 * time.Second
	// slowTimeout is several times what the link needs for any row.
	slowTimeout = 2 * time.Minute
)

// slowCase is a load on a link with a round trip of 20 ms.
type slowCase struct {
	mbit          int64 // per second, in each direction
	queue         time.Duration
	callers, size int
}

var slowCases = []slowCase{
	{2, 500 * time.Millisecond, 100, small},
	{2, 500 * time.Millisecond, 100, 1_000},
	{2, 50 * time.Millisecond, 100, 1_000},
	{2, 500 * time.Millisecond, 1000, 1_000},
	{2, 500 * time.Millisecond, 64, 60_000},
	{2, 500 * time.Millisecond, 1, 1_000_000},
	{10, 200 * time.Millisecond, 640, 1_000},
	{10, 200 * time.Millisecond, 64, 100_000},
	{10, 200 * time.Millisecond, 8, 1_000_000},
	{100, 50 * time.Millisecond, 64, 10_000},
	{100, 50 * time.Millisecond, 64, 100_000},
	{100, 50 * time.Millisecond, 64, 1_000_000},
}

func (c slowCase) row() row {
	key := []string{fmt.Sprint(c.mbit, " Mbit/s"), fmt.Sprint(c.queue.Milliseconds(), " ms"), strconv.Itoa(c.callers), sizeText(c.size)}
	return row{slowHeader, key, func() ([]string, error) {
		ours, theirs, err := c.compare()
		if err != nil {
			return nil, err
		}
		return []string{
			numfmt.Count(ours.failed), numfmt.Rounded(ours.rate()), numfmt.Rounded(theirs.rate()),
			numfmt.Rounded(ours.rate() / theirs.rate()),
		}, errors.Join(ours.err, theirs.err)
	}}
}

// compare measures both sides. Neither has seen the link under load before.
func (c slowCase) compare() (ours, theirs result, err error) {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	network.SetAll(memberlisttest.Conditions{Latency: 10 * time.Millisecond, Bandwidth: c.mbit * memberlisttest.Mbit, Queue: c.queue})
	ctx, cancel := context.WithTimeout(context.Background(), slowTimeout)
	defer cancel()
	queries, err := startQueriesOn(ctx, func(conf *memberlist.Config) error {
		conf.Transport = network.Transport(conf.Name)
		return nil
	})
	if err != nil {
		return ours, theirs, err
	}
	defer queries.close()
	client := network.Transport("client")
	dial := func(addr string) (net.Conn, error) { return client.DialTimeout(addr, slowTimeout) }
	requests := startHTTPOn(listen(network, "server"), dial, c.callers)
	defer requests.close()
	l := newLoad(c.callers, c.size)
	return l.run(queries.call, slowTurn), l.run(requests.call, slowTurn), nil
}

// streamListener accepts the streams of a transport.
type streamListener struct {
	streams <-chan net.Conn
	addr    net.Addr
	closed  chan struct{}
}

func listen(network *memberlisttest.Network, name string) net.Listener {
	addr := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(network.Addr(name)))
	return streamListener{network.Transport(name).StreamCh(), addr, make(chan struct{})}
}

func (l streamListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.streams:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l streamListener) Addr() net.Addr { return l.addr }

func (l streamListener) Close() error {
	close(l.closed)
	return nil
}
