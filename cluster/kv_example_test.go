package cluster_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A session store: a login is visible to the very next request on any member, and a
// logout sticks.
func ExampleKV() {
	type session struct {
		User string
		Cart []string
	}
	const idleTimeout = 30 * time.Minute
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	voters := []string{"a", "b", "c"}
	options := cluster.KVOptions{Voters: voters, AllowInMemory: true} // a service gives its voters an Options.Dir instead
	sessions := make(map[string]*cluster.KV[session])                 // by member
	for _, name := range voters {
		node := newWorker(network, name, nil)
		sessions[name] = cluster.OpenKV[session](node, "sessions", options)
		start(node)
		defer node.Close()
	}

	ctx, token := context.Background(), rand.Text()
	if _, err := sessions["a"].Create(ctx, token, session{User: "ann"}, idleTimeout); err != nil {
		log.Fatal(err)
	}
	addTea := func(s session) (session, error) {
		s.Cart = append(s.Cart, "tea")
		return s, nil
	}
	if _, err := sessions["b"].Update(ctx, token, addTea); err != nil {
		log.Fatal(err)
	}
	item, err := sessions["c"].Touch(ctx, token, idleTimeout) // in each request
	fmt.Println(item.Value, err)

	if err := sessions["a"].Delete(ctx, token); err != nil {
		log.Fatal(err)
	}
	_, err = sessions["b"].Update(ctx, token, addTea)
	fmt.Println("logged out:", errors.Is(err, cluster.ErrNotFound))
	// Output:
	// {ann [tea]} <nil>
	// logged out: true
}

// A quota of 10 requests per hour, which 30 concurrent requests on three members share.
func ExampleCounters() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	voters := []string{"a", "b", "c"}
	options := cluster.KVOptions{Voters: voters, AllowInMemory: true} // a service gives its voters an Options.Dir instead
	var quotas []*cluster.Counters                                    // one for each member
	for _, name := range voters {
		node := newWorker(network, name, nil)
		quotas = append(quotas, cluster.OpenCounters(node, "quotas", options))
		start(node)
		defer node.Close()
	}

	var requests sync.WaitGroup
	for i := range 30 {
		requests.Go(func() {
			_, err := quotas[i%3].AddUpTo(context.Background(), "customer-17", 1, 10, time.Hour)
			if err != nil && !errors.Is(err, cluster.ErrLimit) { // ErrLimit: answer 429
				log.Print(err) // answer 503
			}
		})
	}
	requests.Wait()
	used, err := quotas[0].Get(context.Background(), "customer-17")
	fmt.Println(used.Value, err)
	// Output: 10 <nil>
}
