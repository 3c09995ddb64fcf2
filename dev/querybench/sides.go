package main

// This file has the two sides of the comparison. Each is a caller and a handler
// that returns the request.

import (
	"bytes"
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
)

const loopback = "127.0.0.1"

type side struct {
	call  func(request []byte) (response []byte, err error)
	close func()
}

var echo = cluster.Query[[]byte, []byte]{Name: "echo"}

// startQueries starts two nodes on loopback.
func startQueries(roundTrip time.Duration) (side, error) {
	return startQueriesOn(context.Background(), func(conf *memberlist.Config) error {
		conf.BindAddr, conf.BindPort, conf.AdvertisePort = loopback, 0, 0
		if roundTrip > 0 {
			sockets, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{loopback}, Logger: log.New(io.Discard, "", 0)})
			if err != nil {
				return err
			}
			conf.Transport = delayTransport(sockets, roundTrip/2)
			conf.AdvertiseAddr, conf.AdvertisePort = loopback, sockets.GetAutoBindPort()
		}
		return nil
	})
}

// startQueriesOn starts two nodes, which attach connects to a network. All calls
// use ctx.
func startQueriesOn(ctx context.Context, attach func(*memberlist.Config) error) (side, error) {
	handler, err := startNode("handler", attach, cluster.Options{})
	if err != nil {
		return side{}, err
	}
	seeds := discover.Static(handler.Memberlist().LocalNode().Address())
	caller, err := startNode("caller", attach, cluster.Options{Seeds: seeds, MinMembers: 2})
	if err != nil {
		_ = handler.Close()
		return side{}, err
	}
	return side{
		call: func(request []byte) ([]byte, error) {
			return echo.Call(ctx, caller, "handler", request)
		},
		close: func() { _, _ = caller.Close(), handler.Close() },
	}, nil
}

// startNode starts a node with the default settings.
func startNode(name string, attach func(*memberlist.Config) error, opts cluster.Options) (*cluster.Node, error) {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.LogOutput = name, io.Discard
	if err := attach(conf); err != nil {
		return nil, err
	}
	node := cluster.New(conf, opts)
	if err := echo.Handle(node, func(_ context.Context, _ string, request []byte) ([]byte, error) { return request, nil }); err != nil {
		return nil, err
	}
	return node, node.Start(context.Background())
}

// startHTTP starts a server and its client on loopback.
func startHTTP(roundTrip time.Duration, callers int) (side, error) {
	listener, err := net.Listen("tcp", loopback+":0")
	if err != nil {
		return side{}, err
	}
	dial := func(addr string) (net.Conn, error) { return net.Dial("tcp", addr) }
	if roundTrip == 0 {
		return startHTTPOn(listener, dial, callers), nil
	}
	dialLate := func(addr string) (net.Conn, error) {
		return delayDial(roundTrip/2, func() (net.Conn, error) { return dial(addr) })
	}
	return startHTTPOn(delayedListener{listener, roundTrip / 2}, dialLate, callers), nil
}

// startHTTPOn starts a server, and a client that keeps a connection for each
// caller.
func startHTTPOn(listener net.Listener, dial func(addr string) (net.Conn, error), callers int) side {
	transport := &http.Transport{
		MaxIdleConnsPerHost: callers,
		DialContext:         func(_ context.Context, _, addr string) (net.Conn, error) { return dial(addr) },
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, _ := io.ReadAll(r.Body) // the caller notices a short response
		_, _ = w.Write(request)
	})}
	go server.Serve(listener)
	client, url := &http.Client{Transport: transport}, "http://"+listener.Addr().String()
	return side{
		call: func(request []byte) ([]byte, error) {
			response, err := client.Post(url, "", bytes.NewReader(request))
			if err != nil {
				return nil, err
			}
			defer response.Body.Close()
			return io.ReadAll(response.Body)
		},
		close: func() {
			transport.CloseIdleConnections()
			_ = server.Close()
		},
	}
}
