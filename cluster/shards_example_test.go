package cluster_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
)

func ExampleShards() {
	stopped, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	node := cluster.New(memberlist.DefaultLANConfig(), cluster.Options{Seeds: discover.Static("workers.example.com")})
	jobs := cluster.OpenShards(node, "jobs", 256)
	if err := node.Start(stopped); err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	go jobs.Run(context.Background(), func(ctx context.Context, shard cluster.Shard) {
		fmt.Println("shard", shard.Index, "runs here with epoch", shard.Epoch)
		<-ctx.Done() // work until the shard moves
	})

	<-stopped.Done()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := node.Drain(ctx); err != nil {
		log.Print(err)
	}
}
