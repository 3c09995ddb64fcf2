package memberlist_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"time"

	"github.com/memberlist/memberlist"
)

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

// One address that answers is enough.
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

// The type messages is that of the example of Delegate.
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
