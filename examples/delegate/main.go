// Delegate is a replicated key-value service. It shows how to sync application
// state with a memberlist.Delegate: gossip spreads each write, and push/pull
// repairs what gossip misses. Run it in several terminals:
//
//	go run ./examples/delegate -name a 127.0.0.1:7946 127.0.0.1:7947
//	go run ./examples/delegate -name b -port 7947 -http 127.0.0.1:8081 127.0.0.1:7946 127.0.0.1:7947
//
//	curl -X PUT -d blue 127.0.0.1:8080/kv/color
//	curl 127.0.0.1:8081/kv/color
//	curl -X DELETE 127.0.0.1:8081/kv/color
//	curl 127.0.0.1:8080/kv 127.0.0.1:8080/members
//
// The arguments are seeds: the addresses of a few members, the same for all. On
// several hosts, run this on each:
//
//	go run ./examples/delegate 10.0.0.1 10.0.0.2
//
// If all seeds are loopback addresses, a member opens no port to the network.
// Otherwise it serves gossip and HTTP on all addresses of its host, without
// authentication. The flags -bind and -http choose other addresses.
//
// The map is eventually consistent, lives in memory, and holds 8 MiB of JSON,
// including its tombstones, which it keeps for ever. docs/delegates.md explains
// the code.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
)

// stopTimeout limits each step of a graceful shutdown.
const stopTimeout = 5 * time.Second

func main() {
	conf := memberlist.DefaultLANConfig()
	conf.Label = "delegate" // keeps other clusters apart
	flag.StringVar(&conf.Name, "name", conf.Name, "unique `name` of this member")
	bind := flag.String("bind", "", "IP `address` for gossip (default: loopback if all seeds are, else 0.0.0.0)")
	flag.IntVar(&conf.BindPort, "port", conf.BindPort, "UDP and TCP `port` for gossip")
	httpAddr := flag.String("http", "", "`address` of the HTTP API (default: :8080 if gossip uses all addresses, else 127.0.0.1:8080)")
	flag.Parse()
	seeds := flag.Args()
	for _, seed := range seeds {
		if strings.HasPrefix(seed, "-") { // it would count as the name of another host
			log.Fatalf("the flag %s must come before the seeds", seed)
		}
	}
	conf.BindAddr = cmp.Or(*bind, defaultBind(seeds))
	*httpAddr = cmp.Or(*httpAddr, defaultHTTP(conf.BindAddr))
	if err := run(conf, *httpAddr, seeds); err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

// run runs a member until the process receives a signal.
func run(conf *memberlist.Config, httpAddr string, seeds []string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	listener, err := net.Listen("tcp", httpAddr)
	if err != nil {
		return err
	}
	defer listener.Close()
	s, list, err := start(conf, announcedURL(listener.Addr().(*net.TCPAddr)))
	if err != nil {
		return err
	}
	// Leave sends the queued updates, so it comes after the last request.
	defer func() { err = errors.Join(err, list.Leave(stopTimeout), list.Shutdown()) }()

	log.Printf("%s looks for members; the first one starts alone after 10 seconds", list.LocalNode().Address())
	go discover.Run(ctx, list, discover.Static(seeds...))
	if err := list.WaitReady(ctx); err != nil { // returns with the state of a member
		return err
	}
	log.Printf("%s serves %s/kv", s.name, urlOf(list.LocalNode()))
	return serve(ctx, listener, s.handler())
}

// serve serves HTTP until ctx is canceled, and then finishes the open requests.
func serve(ctx context.Context, listener net.Listener, handler http.Handler) error {
	server := &http.Server{Handler: handler, ReadHeaderTimeout: stopTimeout / 2}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	return server.Shutdown(grace)
}
