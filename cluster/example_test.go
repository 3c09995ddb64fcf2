package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/memberlisttest"
)

// newNode creates a node on an in-memory network. Programs use
// memberlist.DefaultLANConfig and the addresses of some members instead.
func newNode(network *memberlisttest.Network, name string, seeds ...string) *cluster.Node {
	conf := memberlist.DefaultLocalConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, network.Transport(name), io.Discard
	opts := cluster.Options{LeaveTimeout: time.Second}
	if len(seeds) > 0 {
		opts.Seeds = func(context.Context) ([]string, error) { return seeds, nil }
	}
	return cluster.New(conf, opts)
}

func start(nodes ...*cluster.Node) {
	for _, node := range nodes {
		if err := node.Start(context.Background()); err != nil {
			log.Fatal(err)
		}
	}
}

func ExampleMap() {
	type Price struct{ Cents int }

	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	a := newNode(network, "a")
	b := newNode(network, "b", network.Addr("a"))
	defer a.Close()
	defer b.Close()

	prices := cluster.OpenMap[Price](a, "prices")
	if err := prices.Put("tea", Price{250}); err != nil {
		log.Fatal(err)
	}
	pricesOnB := cluster.OpenMap[Price](b, "prices")
	start(a, b) // returns when b has the data of a
	tea, ok := pricesOnB.Get("tea")
	fmt.Println(tea.Cents, ok)
	// Output: 250 true
}

func ExampleMap_Watch() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	a := newNode(network, "a")
	b := newNode(network, "b", network.Addr("a"))
	defer a.Close()
	defer b.Close()

	flags := cluster.OpenMap[bool](a, "flags")
	changes := cluster.OpenMap[bool](b, "flags").Watch(context.Background())
	start(a, b)
	if err := flags.Put("new checkout", true); err != nil {
		log.Fatal(err)
	}
	for c := range changes {
		fmt.Println(c.Writer, "has set", c.Key, "to", c.Value)
		break
	}
	// Output: a has set new checkout to true
}

// Update is safe against other goroutines of the same member, but not against other
// members: let only one of them update a key.
func ExampleMap_Update() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	node := newNode(network, "a")
	defer node.Close()

	visits := cluster.OpenMap[int](node, "visits")
	start(node)
	for range 2 {
		err := visits.Update("a", func(old int, _ bool) (int, error) { return old + 1, nil })
		if err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(visits.Get("a"))
	// Output: 2 true
}

// A map that is opened after Start needs a moment to get its data.
func ExampleMap_Wait() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	a := newNode(network, "a")
	b := newNode(network, "b", network.Addr("a"))
	defer a.Close()
	defer b.Close()

	if err := cluster.OpenMap[int](a, "prices").Put("tea", 250); err != nil {
		log.Fatal(err)
	}
	start(a, b)
	prices := cluster.OpenMap[int](b, "prices")
	if _, err := prices.Wait(context.Background()); err != nil {
		log.Fatal(err)
	}
	fmt.Println(prices.Get("tea"))
	// Output: 250 true
}

func ExampleNode_Sync() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	a := newNode(network, "a")
	job := newNode(network, "job", network.Addr("a"))
	defer a.Close()
	defer job.Close()

	pricesOnA := cluster.OpenMap[int](a, "prices")
	prices := cluster.OpenMap[int](job, "prices")
	start(a, job)
	if err := prices.Put("tea", 250); err != nil {
		log.Fatal(err)
	}
	if err := job.Sync(context.Background()); err != nil {
		log.Fatal(err) // the price may be lost with this process
	}
	fmt.Println(pricesOnA.Get("tea"))
	// Output: 250 true
}

func ExampleMemberMap() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	a := newNode(network, "a")
	b := newNode(network, "b", network.Addr("a"))
	defer a.Close()
	defer b.Close()

	versions := cluster.OpenMemberMap[string](a, "version")
	if err := versions.Set("1.4"); err != nil {
		log.Fatal(err)
	}
	versionsOnB := cluster.OpenMemberMap[string](b, "version")
	start(a, b)
	fmt.Println(versionsOnB.Get("a"))
	// Output: 1.4 true
}

func ExampleTopic() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	a := newNode(network, "a")
	b := newNode(network, "b", network.Addr("a"))
	defer a.Close()
	defer b.Close()

	chat := cluster.OpenTopic[string](a, "chat")
	chatOnB := cluster.OpenTopic[string](b, "chat")
	start(a, b)
	messages := chatOnB.Subscribe(context.Background())
	if err := chat.Publish("hello"); err != nil {
		log.Fatal(err)
	}
	for m := range messages {
		fmt.Printf("%s: %s\n", m.From, m.Value)
		break
	}
	// Output: a: hello
}

// A topic says which entries of a cache are outdated. After a gap, any of them may be.
func ExampleTopic_Gaps() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	node := newNode(network, "a")
	defer node.Close()

	var cache sync.Map
	outdated := cluster.OpenTopic[string](node, "outdated")
	keys, gaps := outdated.Subscribe(context.Background()), outdated.Gaps(context.Background())
	start(node)
	go func() {
		for range gaps {
			cache.Clear()
		}
	}()

	cache.Store("tea", 250)
	if err := outdated.Publish("tea"); err != nil {
		log.Fatal(err)
	}
	for m := range keys {
		if m.Missed > 0 { // also if this loop was too slow
			cache.Clear()
		}
		cache.Delete(m.Value)
		break
	}
	fmt.Println(cache.Load("tea"))
	// Output: <nil> false
}

func ExampleNode_RotateKey() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	conf := memberlist.DefaultLocalConfig()
	conf.Name, conf.Transport, conf.LogOutput = "a", network.Transport("a"), io.Discard
	conf.SecretKey = []byte("the old test key")
	node := cluster.New(conf, cluster.Options{
		KeysChanged: func(keys [][]byte) error {
			fmt.Printf("store for the next start: %q\n", keys)
			return nil
		},
	})
	defer node.Close()
	start(node)

	newKey := []byte("the new test key") // in a program: 32 bytes of crypto/rand
	if _, err := node.RotateKey(context.Background(), newKey); err != nil {
		log.Fatal(err) // the cluster still works; call RotateKey again later
	}
	// Output:
	// store for the next start: ["the old test key" "the new test key"]
	// store for the next start: ["the new test key" "the old test key"]
	// store for the next start: ["the new test key"]
}

func ExampleQuery() {
	square := cluster.Query[int, int]{Name: "square"} // used by both sides

	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	a := newNode(network, "a")
	b := newNode(network, "b", network.Addr("a"))
	defer a.Close()
	defer b.Close()

	err := square.Handle(a, func(_ context.Context, _ string, n int) (int, error) { return n * n, nil })
	if err != nil {
		log.Fatal(err)
	}
	start(a, b)
	fmt.Println(square.Call(context.Background(), b, "a", 12))
	// Output: 144 <nil>
}

func Example_serf() {
	type Deploy struct{ Version string }
	measure := func(disk string) (float64, error) { return 0.25, nil }

	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	node := newNode(network, "a")
	defer node.Close()

	deploys := cluster.OpenTopic[Deploy](node, "deploy") // instead of the user event "deploy"
	roles := cluster.OpenMemberMap[string](node, "role") // instead of the tag "role"
	load := cluster.Query[string, float64]{Name: "load"} // instead of the query "load"
	err := load.Handle(node, func(ctx context.Context, from, disk string) (float64, error) { return measure(disk) })
	if err != nil {
		log.Fatal(err)
	}
	start(node)

	events := deploys.Subscribe(context.Background())
	if err := errors.Join(roles.Set("web"), deploys.Publish(Deploy{"1.4"})); err != nil {
		log.Fatal(err)
	}
	for e := range events {
		fmt.Println(e.From, "deploys", e.Value.Version)
		break
	}
	fmt.Println(roles.Get("a"))
	fmt.Println(load.Call(context.Background(), node, "a", "/dev/sda"))
	// Output:
	// a deploys 1.4
	// web true
	// 0.25 <nil>
}

func ExampleNode_Quorum() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	a := newNode(network, "a")
	b := newNode(network, "b", network.Addr("a"))
	defer a.Close()
	defer b.Close()
	start(a, b)

	quorum := a.Quorum([]string{"a", "b", "c"}, 10*time.Millisecond)
	for state := range quorum.Watch(context.Background()) {
		if state.HasQuorum {
			fmt.Println("present:", state.Present, "missing:", state.Missing)
			break
		}
	}
	// Output: present: [a b] missing: [c]
}
