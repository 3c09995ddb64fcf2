// Counting is a member with Counters, whose voters are a, b and c. It is built with the
// current version of the library, and with the last release.
//
//	counting name folder [seed...]
//
// It writes its address, and then answers each line of its input with a JSON object:
//
//	add   adds 1 to each key, and returns the new counts or the errors
//	runs  says whether this member owns keys
//
// At the end of the input, it drains and closes its node.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
)

// keys is so many that each owner has some.
const keys = 24

func main() {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.AdvertisePort = os.Args[1], "127.0.0.1", 0, 0
	conf.Label = fmt.Sprint(os.Getppid(), " counting") // other tests may get the ports of stopped seeds
	opts := cluster.Options{Dir: os.Args[2], BootstrapTimeout: time.Minute, LeaveTimeout: time.Minute}
	if len(os.Args) > 3 {
		opts.Seeds = discover.Static(os.Args[3:]...)
	}
	node := cluster.New(conf, opts)
	counters := cluster.OpenCounters(node, "counts", cluster.KVOptions{Voters: []string{"a", "b", "c"}})
	check(node.Start(context.Background()))

	out := json.NewEncoder(os.Stdout)
	check(out.Encode(map[string]string{"address": node.Memberlist().LocalNode().Address()}))
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		if in.Text() == "add" {
			check(out.Encode(add(counters)))
		} else {
			check(out.Encode(map[string]string{"runs": fmt.Sprint(len(node.InspectShards()[0].Running) > 0)}))
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	check(errors.Join(node.Drain(ctx), node.Close()))
}

func add(counters *cluster.Counters) map[string]string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	results := make(map[string]string)
	var mu sync.Mutex
	var calls sync.WaitGroup
	for key := range keys {
		calls.Go(func() {
			item, err := counters.Add(ctx, fmt.Sprint(key), 1, 0)
			result := fmt.Sprint(item.Value)
			if errors.Is(err, cluster.ErrUncertain) {
				result = "uncertain"
			} else if err != nil {
				result = err.Error()
			}
			mu.Lock()
			defer mu.Unlock()
			results[fmt.Sprint(key)] = result
		})
	}
	calls.Wait()
	return results
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
