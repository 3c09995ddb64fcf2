// Command node is a member with the default settings and a status page, for
// tests between hosts. It prints a line when Start has returned, and serves
// its page before that, and if Start has failed. SIGTERM makes it leave.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os/signal"
	"syscall"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/status"
	"github.com/memberlist/memberlist/tcptransport"
)

func main() {
	conf, opts := memberlist.DefaultLANConfig(), cluster.Options{BootstrapTimeout: 3 * time.Second}
	flag.StringVar(&conf.Name, "name", "", "name of the member")
	flag.StringVar(&conf.Label, "label", "", "label of the cluster")
	flag.StringVar(&conf.AdvertiseAddr, "advertise", "", "advertised address")
	flag.DurationVar(&conf.HostTimeout, "host-timeout", 0, "Config.HostTimeout")
	flag.StringVar(&opts.Dir, "dir", "", "folder for a map, to which the node keeps writing")
	key := flag.String("key", "", "encryption key of 16 characters")
	tcp := flag.Bool("tcp", false, "use package tcptransport")
	pem := flag.String("pem", "", "with -tcp, a file with the authority, a certificate and its key")
	failing := flag.Bool("failing", false, "let the health check fail")
	plain := flag.Bool("plain", false, "do not use package cluster")
	value := flag.String("put", "", "a value to put into the map after the start")
	flag.Parse()
	if *failing {
		opts.Check = func(context.Context) error { return errors.New("the database does not answer") }
	}
	conf.SecretKey, opts.Seeds = []byte(*key), discover.Static(flag.Args()...)
	if *tcp {
		transport, err := tcptransport.New(tcptransport.Config{BindPort: conf.BindPort, CAFile: *pem, CertFile: *pem, KeyFile: *pem})
		if err != nil {
			log.Fatal(err)
		}
		conf.Transport = transport
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if *plain {
		runPlain(ctx, conf, opts.Seeds)
	} else {
		runCluster(ctx, conf, opts, *value)
	}
}

// runPlain runs a Memberlist, which stays even if no member reaches it.
func runPlain(ctx context.Context, conf *memberlist.Config, seeds discover.Source) {
	list, err := memberlist.Create(conf)
	if err != nil {
		log.Fatal(err)
	}
	defer list.Shutdown()
	go servePage(list)
	go discover.Run(ctx, list, seeds)
	fmt.Println("started:", err)
	<-ctx.Done()
}

func servePage(list *memberlist.Memberlist) {
	log.Fatal(http.ListenAndServe(":8080", status.Handler(list)))
}

// runCluster runs a cluster.Node. With a folder, it keeps writing to a map.
func runCluster(ctx context.Context, conf *memberlist.Config, opts cluster.Options, value string) {
	opts.Created = func(list *memberlist.Memberlist) { go servePage(list) }
	node := cluster.New(conf, opts)
	values := cluster.OpenMap[string](node, "values")
	started := node.Start(ctx)
	if value != "" {
		started = errors.Join(started, values.Put("value", value))
	}
	value, _ = values.Get("value")
	fmt.Printf("started: %v, with the value %q\n", started, value)
	for i := 0; opts.Dir != "" && ctx.Err() == nil; i++ {
		_ = values.Put(fmt.Sprint(i%100), fmt.Sprintf("%01000d", i))
		time.Sleep(100 * time.Millisecond)
	}
	<-ctx.Done()
	if err := node.Close(); err != nil {
		log.Fatal(err)
	}
}
