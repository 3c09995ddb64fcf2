// Discover is a node that looks for other nodes at fixed addresses or host
// names, in DNS service records, or in a file. The other nodes may start later,
// and addresses may change.
//
//	go run ./examples/discover -name a -bind 127.0.0.1:7001 localhost:7001 localhost:7002 localhost:7003
//	go run ./examples/discover -name b -bind 127.0.0.1:7002 localhost:7001 localhost:7002 localhost:7003
//
// The arguments are seeds, the same for all nodes. A host name may have several
// addresses: for example, the name of a headless service in Kubernetes has the
// addresses of all pods. Each node prints the membership events, which it
// receives from a channel. Ctrl-C makes it leave. On several hosts, add
// -bind 0.0.0.0:7001.
package main

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
)

func main() {
	name := flag.String("name", "a", "the `name` of this node, unique in the cluster")
	bind := flag.String("bind", "127.0.0.1:7001", "the `address` to listen on; port 0 takes a free one")
	peers := flag.String("peers", "", "comma-separated `addresses` of members, like the arguments")
	srv := flag.String("srv", "", "a `name` with DNS service records, such as _gossip._tcp.shop.example")
	file := flag.String("file", "", "a `file` with one address per line; it may change")
	flag.Duration("every", 0, "has no effect any more: the intervals depend on the results")
	flag.Parse()
	sources := []discover.Source{discover.Static(*peers), discover.Static(flag.Args()...)}
	if *srv != "" {
		sources = append(sources, discover.SRV(*srv))
	}
	if *file != "" {
		sources = append(sources, discover.File(*file))
	}
	if err := run(*name, *bind, discover.Merge(sources...)); err != nil {
		fmt.Fprintln(os.Stderr, "discover:", err)
		os.Exit(1)
	}
}

// run runs a node until the process receives a signal, and then leaves the
// cluster.
func run(name, bind string, source discover.Source) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	host, port, err := net.SplitHostPort(bind)
	if err != nil {
		return fmt.Errorf("-bind: %w", err)
	}
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr = name, host
	conf.BindPort, err = strconv.Atoi(port)
	if err != nil {
		return fmt.Errorf("-bind: port: %w", err)
	}
	conf.Slog = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))

	// The goroutine that receives events starts before Create, which sends the
	// first event. It ends after Shutdown, because deferred calls run in
	// reverse order. The channel events is never closed, because the node may
	// still send to it.
	events := make(chan memberlist.NodeEvent, 16)
	var printing sync.WaitGroup
	stopPrinting := make(chan struct{})
	printing.Go(func() { printEvents(events, stopPrinting) })
	defer printing.Wait()
	defer close(stopPrinting)
	conf.Events = &memberlist.ChannelEventDelegate{Ch: events}
	list, err := memberlist.Create(conf)
	if err != nil {
		return err
	}
	defer list.Shutdown()
	fmt.Printf("%s is up at %s\n", name, list.LocalNode().Address())
	if err := discover.Run(ctx, list, source); ctx.Err() == nil { // Run has ended without a signal
		return err
	}
	return list.Leave(5 * time.Second)
}

// printEvents prints events until stop is closed.
func printEvents(events <-chan memberlist.NodeEvent, stop <-chan struct{}) {
	for {
		select {
		case e := <-events:
			what := e.Event.String()
			if e.Event == memberlist.NodeLeave {
				what = e.Node.State.String() // "left" or "dead"
			}
			fmt.Printf("%s: %s (%s)\n", what, printable(e.Node.Name), e.Node.Address())
		case <-stop:
			return
		}
	}
}

// printable escapes text from other nodes. Control characters in a name could
// otherwise change what the terminal shows.
func printable(s string) string {
	quoted := strconv.Quote(s)
	return quoted[1 : len(quoted)-1]
}
