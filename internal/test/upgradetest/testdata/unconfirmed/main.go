// Unconfirmed runs two members with the map "values". It writes the address of
// the first. For each line of its input, that member puts a value for which the
// second has no room, and the program writes the result of Sync as JSON.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
)

const room = 300_000 // members accept twice their MaxBytes from others

func main() {
	node, values := start("writer", cluster.Options{})
	address := node.Memberlist().LocalNode().Address()
	check(values.Put("fits", strings.Repeat("x", room)))
	start("small", cluster.Options{Seeds: discover.Static(address), MaxBytes: room})

	out := json.NewEncoder(os.Stdout)
	check(out.Encode(map[string]string{"address": address}))
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		check(values.Put("too large", strings.Repeat("x", room)))
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second) // enough to try each member
		check(out.Encode(map[string]string{"error": fmt.Sprint(node.Sync(ctx))}))
		cancel()
	}
}

func start(name string, opts cluster.Options) (*cluster.Node, *cluster.Map[string]) {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.AdvertisePort = name, "127.0.0.1", 0, 0
	conf.Label, conf.LogOutput = fmt.Sprint("unconfirmed-", os.Getppid()), io.Discard
	node := cluster.New(conf, opts)
	values := cluster.OpenMap[string](node, "values")
	check(node.Start(context.Background()))
	return node, values
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
