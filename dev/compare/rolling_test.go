package compare

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// TestRollingReplacement starts a cluster of hashicorp/memberlist nodes. It
// replaces them one by one by nodes of our library, and then back again.
// Meanwhile, the applications of the nodes send data. No running node may be
// declared dead, and no application data may be lost.
func TestRollingReplacement(t *testing.T) {
	skipWithRaceDetector(t)
	c := newCluster(t)
	for i := range 6 {
		name := fmt.Sprintf("node-%d", i)
		c.define(harness.Reference, harness.Settings{
			Name: name, Bind: "127.0.0.1", Protocol: 2, PacketSize: 1400, Compress: true,
			Key: secrets["aes256"], VerifyIncoming: true, VerifyOutgoing: true, Timers: harness.FastTimers(),
		})
		c.startNode(name)
		if i > 0 {
			c.join(name, c.names[i-1])
		}
	}
	c.waitAgreementAfter("the joins")
	apps := &applications{cluster: c}
	stop := apps.start()
	c.expectNoDeaths("while nodes are replaced", "", func() {
		for _, library := range []harness.Kind{harness.Ours, harness.Reference} {
			for _, name := range c.names {
				apps.replaceNode(name, library)
			}
		}
	})
	stop()
	items := apps.allItems()
	apps.waitItems(items, c.names)
	t.Logf("%d items", len(items))
}

// applications simulates the applications of the nodes. They continuously add
// items to their state and broadcast them.
type applications struct {
	*cluster
	mu     sync.Mutex
	active map[string]harness.Node // nodes whose applications add items
	items  []string                // all items added so far
}

// start adds an item every 10 ms until the returned function is called.
func (a *applications) start() (stop func()) {
	a.resumeApps()
	var goroutine sync.WaitGroup
	stopped := make(chan struct{})
	goroutine.Go(func() {
		ticker := time.NewTicker(10 * time.Millisecond)
		defer ticker.Stop()
		for i := 0; ; i++ {
			select {
			case <-ticker.C:
				a.addItem(i)
			case <-stopped:
				return
			}
		}
	})
	return func() {
		close(stopped)
		goroutine.Wait()
	}
}

// addItem adds item number i. The nodes take turns. If it is the turn of a node
// that is being replaced, no item is added.
func (a *applications) addItem(i int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	name := a.names[i%len(a.names)]
	node := a.active[name]
	if node == nil {
		return
	}
	item := fmt.Sprintf("%d of %s", i, name)
	a.items = append(a.items, item)
	a.apps[name].Put(item)
	node.Broadcast([]byte("item " + item))
}

// allItems returns all items added so far.
func (a *applications) allItems() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.items)
}

// pauseApp stops the application of a node from adding items.
func (a *applications) pauseApp(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.active, name)
}

// resumeApps lets the applications of all running nodes add items.
func (a *applications) resumeApps() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.active = maps.Clone(a.running)
}

// waitItems waits until the applications of the given nodes have all given
// items.
func (a *applications) waitItems(items, names []string) {
	a.t.Helper()
	a.eventually("all items at all nodes", func() string {
		for _, name := range names {
			if item := a.apps[name].Missing(items); item != "" {
				return name + " is missing " + item
			}
		}
		return ""
	})
}

// replaceNode stops a node and starts a node of the given library with the same
// name and address. The new node has no application state, so it must receive
// all items from the others.
func (a *applications) replaceNode(name string, library harness.Kind) {
	a.t.Helper()
	a.pauseApp(name)
	known := a.allItems()
	a.waitItems(known, a.names) // otherwise the last items of this node could be lost

	s := a.settings[name]
	s.Port = a.running[name].Port()
	a.define(library, s)
	a.leave(name)
	a.apps[name].Forget()
	a.waitAgreementAfter(name + " left")
	a.startNode(name)
	a.joinNext(name)
	a.waitAgreementAfter("replacement of " + name)
	a.waitItems(known, []string{name})
	a.resumeApps()
}
