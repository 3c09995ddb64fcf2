package memberlist_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	random "math/rand/v2"
	"slices"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
)

// Two nodes form a cluster. This example uses an in-memory network. In
// production, leave Config.Transport unset: nodes then listen on BindAddr and
// BindPort.
func Example() {
	network := new(memberlist.MockNetwork)
	create := func(name string) *memberlist.Memberlist {
		conf := memberlist.DefaultLANConfig()
		conf.Name = name
		conf.Transport = network.NewTransport(name)
		conf.LogOutput = io.Discard
		list, err := memberlist.Create(conf)
		if err != nil {
			log.Fatal(err)
		}
		return list
	}
	first := create("first")
	defer first.Shutdown()
	second := create("second")
	defer second.Shutdown()

	// Give all members the same seeds.
	seeds := discover.Static(first.LocalNode().Address(), second.LocalNode().Address())
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go discover.Run(ctx, first, seeds)
	go discover.Run(ctx, second, seeds)

	for members := range second.WatchMembers(ctx) {
		if len(members) == 2 {
			fmt.Println(members)
			break
		}
	}
	// Output: [first second]
}

// Explain describes why a member is missing.
func ExampleMemberlist_Explain() {
	network := new(memberlist.MockNetwork)
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = "a", network.NewTransport("a"), io.Discard
	list, err := memberlist.Create(conf)
	if err != nil {
		log.Fatal(err)
	}
	defer list.Shutdown()
	fmt.Println(list.Explain("b"))
	// Output:
	// b is unknown to this node: it has not been a member recently. It has not tried to join through this node: does its process run?
}

// The encryption key of a running cluster is replaced in three steps: add the
// new key, use it, and remove the old key. Each step must be complete on all
// nodes before the next one begins, so that every node can decrypt the messages
// of all others.
func ExampleKeyring() {
	oldKey, newKey := make([]byte, 16), make([]byte, 32)
	rand.Read(oldKey)
	rand.Read(newKey)
	network := new(memberlist.MockNetwork)
	var nodes []*memberlist.Memberlist
	var rings []*memberlist.Keyring
	for _, name := range []string{"a", "b", "c"} {
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.Transport, conf.SecretKey = name, network.NewTransport(name), oldKey
		conf.LogOutput = io.Discard
		list, err := memberlist.Create(conf)
		if err != nil {
			log.Fatal(err)
		}
		defer list.Shutdown()
		nodes, rings = append(nodes, list), append(rings, conf.Keyring) // Create has created the Keyring
	}
	// onEvery does one step on all nodes. The Join succeeds only if the nodes
	// can still decrypt each other's messages.
	onEvery := func(step string, do func(*memberlist.Keyring) error) {
		for _, ring := range rings {
			if err := do(ring); err != nil {
				log.Fatal(err)
			}
		}
		_, err := nodes[2].Join([]string{nodes[0].LocalNode().Address(), nodes[1].LocalNode().Address()})
		fmt.Println(step+":", len(rings[0].GetKeys()), "keys, error:", err)
	}
	onEvery("at the start", func(*memberlist.Keyring) error { return nil })
	onEvery("add the new key", func(k *memberlist.Keyring) error { return k.AddKey(newKey) })
	onEvery("use the new key", func(k *memberlist.Keyring) error { return k.UseKey(newKey) })
	onEvery("remove the old key", func(k *memberlist.Keyring) error { return k.RemoveKey(oldKey) })

	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.SecretKey = "late", network.NewTransport("late"), oldKey
	conf.LogOutput = io.Discard
	late, err := memberlist.Create(conf)
	if err != nil {
		log.Fatal(err)
	}
	defer late.Shutdown()
	_, err = late.Join([]string{nodes[0].LocalNode().Address()})
	fmt.Println("a node with only the old key is refused:", err != nil)
	// Output:
	// at the start: 1 keys, error: <nil>
	// add the new key: 2 keys, error: <nil>
	// use the new key: 2 keys, error: <nil>
	// remove the old key: 1 keys, error: <nil>
	// a node with only the old key is refused: true
}

// word is a broadcast. It replaces a queued broadcast with the same text.
type word string

func (w word) Message() []byte                         { return []byte(w) }
func (w word) Invalidates(b memberlist.Broadcast) bool { return b == memberlist.Broadcast(w) }
func (w word) Finished()                               { fmt.Println("finished:", string(w)) }

// In a cluster of n nodes, the queue returns each message
// RetransmitMult * ceil(log10(n+1)) times: here twice. Messages that were
// returned least often come first, and among them the longest that fits. Before
// GetBroadcasts returns a message for the last time, it calls Finished. An
// application calls GetBroadcasts of the queue in its Delegate.GetBroadcasts.
func ExampleTransmitLimitedQueue() {
	queue := &memberlist.TransmitLimitedQueue{
		NumNodes:       func() int { return 3 },
		RetransmitMult: 2,
	}
	queue.QueueBroadcast(word("note"))
	queue.QueueBroadcast(word("a longer story"))
	const overhead, limit = 2, 20 // the packet has 20 bytes left; each message needs 2 in addition to its length
	for packet := 1; queue.NumQueued() > 0; packet++ {
		for _, msg := range queue.GetBroadcasts(overhead, limit) {
			fmt.Printf("packet %d: %s\n", packet, msg)
		}
	}
	// Output:
	// packet 1: a longer story
	// packet 2: note
	// finished: a longer story
	// packet 3: a longer story
	// finished: note
	// packet 4: note
}

// zoneSelection keeps gossip inside a zone. The metadata of a member is the
// name of its zone. In each zone, the two living members whose names come first
// in alphabetical order are bridges: they also gossip with the bridges of other
// zones.
type zoneSelection struct{ name, zone string }

// SelectNodes selects the members of this node's zone. If this node is a
// bridge, it prefers a random bridge of another zone.
func (z zoneSelection) SelectNodes(nodes []*memberlist.NodeState) (selected []*memberlist.NodeState, preferred *memberlist.NodeState) {
	const bridgesPerZone = 2
	byName := slices.SortedFunc(slices.Values(nodes), func(a, b *memberlist.NodeState) int { return cmp.Compare(a.Name, b.Name) })
	bridges := make(map[string]int) // number of bridges by zone
	selfIsBridge := false
	var otherBridges []*memberlist.NodeState
	for _, n := range byName {
		zone := string(n.Meta)
		isBridge := !n.DeadOrLeft() && bridges[zone] < bridgesPerZone
		if isBridge {
			bridges[zone]++
		}
		switch {
		case zone == z.zone:
			selected = append(selected, n)
			selfIsBridge = selfIsBridge || isBridge && n.Name == z.name
		case isBridge:
			otherBridges = append(otherBridges, n)
		}
	}
	if selfIsBridge && len(otherBridges) > 0 {
		preferred = otherBridges[random.IntN(len(otherBridges))]
	}
	return selected, preferred
}

// This NodeSelectionDelegate keeps gossip inside the availability zones of a
// region.
func ExampleNodeSelectionDelegate() {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Meta = "a1", []byte("zone-a")
	conf.NodeSelection = zoneSelection{name: "a1", zone: "zone-a"}

	var nodes []*memberlist.NodeState
	for _, name := range []string{"a1", "b1", "a2", "b2", "a3", "b3"} {
		nodes = append(nodes, &memberlist.NodeState{Name: name, Meta: []byte("zone-" + name[:1])})
	}
	selected, preferred := conf.NodeSelection.SelectNodes(nodes)
	fmt.Println(selected, preferred.Name < "b3") // the bridges of the other zone are b1 and b2
	// Output: [a1 a2 a3] true
}

// exampleConfig returns the configuration of a quiet node on a free port of
// loopback.
func exampleConfig(name string) *memberlist.Config {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort = name, "127.0.0.1", 0
	conf.LogOutput = io.Discard
	return conf
}

// exampleNode starts a node, and joins the given members.
func exampleNode(conf *memberlist.Config, members ...*memberlist.Memberlist) *memberlist.Memberlist {
	list, err := memberlist.Create(conf)
	if err != nil {
		log.Fatal(err)
	}
	for _, member := range members {
		if _, err := list.Join([]string{member.LocalNode().Address()}); err != nil {
			log.Fatal(err)
		}
	}
	return list
}

func ExampleCreate() {
	conf := memberlist.DefaultLANConfig()
	conf.Name = "web-1"                           // unique in the cluster
	conf.BindAddr, conf.BindPort = "127.0.0.1", 0 // a free port; the default is 0.0.0.0:7946
	conf.LogOutput = io.Discard
	list, err := memberlist.Create(conf)
	if err != nil {
		log.Fatal(err)
	}
	defer list.Shutdown()
	fmt.Println(list.Members())
	// Output: [web-1]
}

func ExampleValidate() {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.ProbeTimeout = "web-1", 2*time.Second
	fmt.Println(memberlist.Validate(conf))
	// Output:
	// ProbeTimeout 2s leaves no time for indirect pings within ProbeInterval 1s
}

// Join makes a single attempt, for which one address that answers is enough.
// discover.Run keeps retrying.
func ExampleMemberlist_Join() {
	seed, list := exampleNode(exampleConfig("seed")), exampleNode(exampleConfig("web-1"))
	defer seed.Shutdown()
	defer list.Shutdown()

	reached, err := list.Join([]string{seed.LocalNode().Address()})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(reached, "reached,", list.NumMembers(), "members")
	// Output: 1 reached, 2 members
}

func ExampleMemberlist_Members() {
	conf := exampleConfig("db-1")
	conf.Meta = []byte("role=db")
	db := exampleNode(conf)
	defer db.Shutdown()
	list := exampleNode(exampleConfig("web-1"), db)
	defer list.Shutdown()

	for _, member := range list.Members() {
		if string(member.Meta) == "role=db" {
			fmt.Println(member.Name, "is a database")
		}
	}
	// Output: db-1 is a database
}

// The other members learn at once that the node has left on purpose.
func ExampleMemberlist_Leave() {
	events := make(chan memberlist.NodeEvent, 16)
	conf := exampleConfig("stays")
	conf.Events = &memberlist.ChannelEventDelegate{Ch: events}
	stays := exampleNode(conf)
	defer stays.Shutdown()
	list := exampleNode(exampleConfig("web-1"), stays)

	if err := list.Leave(5 * time.Second); err != nil {
		log.Print(err)
	}
	list.Shutdown()

	for e := range events {
		if e.Event == memberlist.NodeLeave {
			fmt.Println(e.Node.Name, e.Node.State)
			break
		}
	}
	// Output: web-1 left
}

// The first event is about the node itself.
func ExampleChannelEventDelegate() {
	events := make(chan memberlist.NodeEvent, 16)
	conf := exampleConfig("web-1")
	conf.Events = &memberlist.ChannelEventDelegate{Ch: events}
	list := exampleNode(conf)
	defer list.Shutdown()
	other := exampleNode(exampleConfig("web-2"), list)
	defer other.Shutdown()

	for range 2 {
		e := <-events
		fmt.Println(e.Event, e.Node.Name)
	}
	// Output:
	// join web-1
	// join web-2
}

func ExampleMemberlist_UpdateMeta() {
	events := make(chan memberlist.NodeEvent, 16)
	conf := exampleConfig("balancer")
	conf.Events = &memberlist.ChannelEventDelegate{Ch: events}
	balancer := exampleNode(conf)
	defer balancer.Shutdown()
	list := exampleNode(exampleConfig("web-1"), balancer)
	defer list.Shutdown()

	if err := list.UpdateMeta(context.Background(), []byte("draining")); err != nil {
		log.Fatal(err)
	}

	for e := range events {
		if len(e.Node.Meta) > 0 {
			fmt.Printf("%s is %s\n", e.Node.Name, e.Node.Meta)
			break
		}
	}
	// Output: web-1 is draining
}

// messages is a Delegate that passes received messages to a channel.
type messages chan string

func (m messages) NotifyMsg(msg []byte)          { m <- string(msg) }
func (messages) NodeMeta(int) []byte             { return []byte("accepts messages") }
func (messages) GetBroadcasts(int, int) [][]byte { return nil }
func (messages) LocalState(bool) []byte          { return nil }
func (messages) MergeRemoteState([]byte, bool)   {}

// The type messages is a Delegate whose NotifyMsg sends to a channel.
func ExampleMemberlist_SendReliable() {
	received := make(messages, 1)
	conf := exampleConfig("db-1")
	conf.Delegate = received
	db := exampleNode(conf)
	defer db.Shutdown()
	list := exampleNode(exampleConfig("web-1"), db)
	defer list.Shutdown()

	to, _ := list.Member("db-1")
	if err := list.SendReliable(to, []byte("hello")); err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-received)
	// Output: hello
}

// A node is ready when another member has shown that it can reach the node.
func ExampleMemberlist_WaitReady() {
	seed := exampleNode(exampleConfig("seed"))
	defer seed.Shutdown()
	list := exampleNode(exampleConfig("web-1"), seed)
	defer list.Shutdown()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	fmt.Println(list.WaitReady(ctx))
	// Output: <nil>
}

// A node with a key tries to join a cluster that has none.
func ExampleMemberlist_Problems() {
	seed := exampleNode(exampleConfig("seed"))
	defer seed.Shutdown()
	conf := exampleConfig("web-1")
	conf.SecretKey = make([]byte, 32)
	rand.Read(conf.SecretKey)
	list := exampleNode(conf)
	defer list.Shutdown()
	_, _ = list.Join([]string{seed.LocalNode().Address()})

	for _, p := range list.Problems() {
		if p.Severity != memberlist.SeverityInfo {
			fmt.Println(p.Severity, p.Code) // p.Text explains it
		}
	}
	// Output:
	// warning join_refused
	// warning not_ready
}

// A tool lists the members without becoming one.
func ExampleFetchMembers() {
	list := exampleNode(exampleConfig("web-1"))
	defer list.Shutdown()

	members, err := memberlist.FetchMembers(context.Background(), nil, list.LocalNode().Address())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(members)
	// Output: [web-1]
}

// "openssl rand -base64 32" prints a new key. Programs read it from a file or
// an environment variable.
func ExampleParseKeyring() {
	keyring, err := memberlist.ParseKeyring([]byte("5+U9JAKfOsDybfqV7tl1qq1la4edJpZJedrjWDfihyA=\n"))
	if err != nil {
		log.Fatal(err)
	}
	conf := memberlist.DefaultLANConfig()
	conf.Keyring = keyring
	fmt.Println(conf.EncryptionEnabled(), len(keyring.GetPrimaryKey()))
	// Output: true 32
}
