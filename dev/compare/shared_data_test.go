package compare

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	hashicorp "github.com/hashicorp/memberlist"
	"github.com/memberlist/memberlist"
	shared "github.com/memberlist/memberlist/cluster"
)

// messageRecorder is a Delegate that stores the received messages.
type messageRecorder struct {
	mu       sync.Mutex
	messages [][]byte
}

func (r *messageRecorder) NodeMeta(int) []byte             { return nil }
func (r *messageRecorder) GetBroadcasts(_, _ int) [][]byte { return nil }
func (r *messageRecorder) LocalState(bool) []byte          { return nil }
func (r *messageRecorder) MergeRemoteState([]byte, bool)   {}
func (r *messageRecorder) NotifyMsg(msg []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.messages = append(r.messages, bytes.Clone(msg))
}

// leaveCounter is an EventDelegate that counts the members that have left or
// failed.
type leaveCounter struct{ count atomic.Int32 }

func (c *leaveCounter) NotifyJoin(*memberlist.Node)   {}
func (c *leaveCounter) NotifyLeave(*memberlist.Node)  { c.count.Add(1) }
func (c *leaveCounter) NotifyUpdate(*memberlist.Node) {}

// startReference starts a hashicorp/memberlist node and returns it with its
// address.
func startReference(t *testing.T, name string, d hashicorp.Delegate) (*hashicorp.Memberlist, string) {
	conf := hashicorp.DefaultLocalConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput, conf.Delegate = name, "127.0.0.1", 0, io.Discard, d
	list, err := hashicorp.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = list.Shutdown() })
	return list, list.LocalNode().Address()
}

// startWithoutSharing starts a node of our library that does not use package
// cluster, and joins it to the node at the address seed.
func startWithoutSharing(t *testing.T, seed string, d memberlist.Delegate, events memberlist.EventDelegate) *memberlist.Memberlist {
	conf := memberlist.DefaultLocalConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = "without cluster", "127.0.0.1", 0, io.Discard
	conf.Delegate, conf.Events = d, events
	list, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = list.Leave(time.Second)
		_ = list.Shutdown()
	})
	if _, err := list.Join([]string{seed}); err != nil {
		t.Fatal(err)
	}
	return list
}

// startWithSharing starts a node that shares a map by package cluster.
func startWithSharing(t *testing.T, name string, seeds []string) (*shared.Node, *shared.Map[string]) {
	conf := memberlist.DefaultLocalConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = name, "127.0.0.1", 0, io.Discard
	node := shared.New(conf, shared.Options{
		Seeds:            func(context.Context) ([]string, error) { return seeds, nil },
		BootstrapTimeout: 3 * time.Second,
	})
	m := shared.OpenMap[string](node, "m")
	if err := node.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Close() })
	return node, m
}

// sharedPrefix is the beginning of each message of package cluster.
const sharedPrefix = "\xff\xf2\xc5\x9d"

// TestSharedData runs a cluster of six members. Three of them share data by
// package cluster. Two run hashicorp/memberlist, and one runs our library
// without package cluster. No member may be declared dead, and the first three
// must receive all shared data.
//
// Package cluster also sends its messages to members with hashicorp/memberlist.
// Their Delegates receive these messages, which must begin with sharedPrefix.
// The Delegate of our library must not receive them.
func TestSharedData(t *testing.T) {
	skipWithRaceDetector(t)
	hashicorpMessages, ourMessages, left := new(messageRecorder), new(messageRecorder), new(leaveCounter)
	withoutDelegate, address1 := startReference(t, "plain", nil)
	withDelegate, address2 := startReference(t, "with delegate", hashicorpMessages)
	if _, err := withDelegate.Join([]string{address1}); err != nil {
		t.Fatal(err)
	}
	withoutSharing := startWithoutSharing(t, address1, ourMessages, left)
	var nodes []*shared.Node
	var maps []*shared.Map[string]
	for i := range 3 {
		node, m := startWithSharing(t, fmt.Sprint("ours", i), []string{address1, address2})
		nodes, maps = append(nodes, node), append(maps, m)
	}
	for i, m := range maps {
		if err := m.Put(fmt.Sprint("key", i), "value"); err != nil {
			t.Fatal(err)
		}
	}
	complete := func() bool {
		for _, m := range maps {
			for i := range maps {
				if _, ok := m.Get(fmt.Sprint("key", i)); !ok {
					return false
				}
			}
		}
		return withoutDelegate.NumMembers() == 6 && withDelegate.NumMembers() == 6 &&
			withoutSharing.NumMembers() == 6 && nodes[0].Memberlist().NumMembers() == 6
	}
	for limit := time.Now().Add(30 * time.Second); !complete(); pause() {
		if time.Now().After(limit) {
			t.Fatal("after 30 s the members do not agree")
		}
	}
	if n := left.count.Load(); n > 0 {
		t.Errorf("%d members were declared dead", n)
	}
	ourMessages.mu.Lock()
	defer ourMessages.mu.Unlock()
	if len(ourMessages.messages) > 0 {
		t.Errorf("a member without package cluster received % x", ourMessages.messages[0])
	}
	hashicorpMessages.mu.Lock()
	defer hashicorpMessages.mu.Unlock()
	for _, msg := range hashicorpMessages.messages {
		if !bytes.HasPrefix(msg, []byte(sharedPrefix)) {
			t.Errorf("the Delegate of hashicorp/memberlist received % x", msg)
		}
	}
	t.Logf("the Delegate of hashicorp/memberlist received %d messages", len(hashicorpMessages.messages))
}

// The only member runs hashicorp/memberlist, and keeps the address of the former
// process for half a minute. That does not make the new address a wrong one.
func TestStartAtNewAddress(t *testing.T) {
	skipWithRaceDetector(t)
	t.Parallel()
	_, seed := startReference(t, "reference", nil)
	former, _ := startWithSharing(t, "ours", []string{seed})
	if err := former.Memberlist().Shutdown(); err != nil {
		t.Fatal(err)
	}
	startWithSharing(t, "ours", []string{seed}) // it fails the test if Start fails
}
