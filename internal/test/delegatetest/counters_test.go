package delegatetest

// This file has counters for the tests of TestDelegate. Each has a count for each
// process. With the trait "owned", a count is visible only while its process is a member.
// With the trait "set", they are an observed-remove set.

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A counter is an entry, and its message. Its counts merge by maximum.
type counter struct {
	Key    string
	Counts map[string]int64 // by the ID of a process
}

type counters struct {
	traits
	name, id string
	outbox   memberlist.Outbox
	queue    memberlist.TransmitLimitedQueue

	mu      sync.Mutex
	all     map[string]map[string]int64
	writes  int               // that this process has made
	members map[string]string // their IDs, by name
	gone    map[string]string // likewise, of those that have failed or left
}

// counting returns counters with the given traits.
func counting(names ...string) starter {
	return func(t *testing.T, conf *memberlist.Config) memberlisttest.Replica {
		c := &counters{traits: names, name: conf.Name, id: conf.Name, all: map[string]map[string]int64{}}
		c.members, c.gone = map[string]string{}, map[string]string{}
		if !c.has("name as ID") {
			c.id += fmt.Sprint("/", time.Now().UnixMilli()%1e7)
		}
		conf.Delegate, conf.Events = c, c
		if !c.has("queue") {
			conf.Outbox = &c.outbox
		}
		return memberlisttest.Replica{List: create(t, conf), Write: c.write, Read: c.read}
	}
}

func (c *counters) write(r *rand.Rand) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := fmt.Sprint("k", r.IntN(10), c.window())
	change := counter{key, map[string]int64{c.id: c.all[key][c.id] + 1}}
	if c.has("counts from zero") {
		c.writes++
		change.Counts[c.id] = int64(c.writes)
	}
	if c.has("set") {
		change = c.addOrRemove(fmt.Sprint("e", r.IntN(1000)), r.IntN(3) == 0)
		key = change.Key
	}
	if c.has("operations") {
		change.Counts[c.id] = 1
		c.merge(change, true)
		return c.outbox.Put("", encode(change))
	}
	c.merge(change, false)
	return c.send(counter{key, c.all[key]}, true)
}

// window returns the end of all keys that count now. With the trait "windows", as in a
// rate limiter, each second has its own.
func (c *counters) window() string {
	if c.has("windows") {
		return fmt.Sprint("@", time.Now().Unix())
	}
	return ""
}

// The counts of an observed-remove set. Their IDs are the tags of an element.
const added, removed = 1, 2

func (c *counters) addOrRemove(element string, removes bool) counter {
	change := counter{element, map[string]int64{}}
	if !removes {
		c.writes++
		change.Counts[fmt.Sprint(c.id, ".", c.writes)] = added
		return change
	}
	for tag := range c.all[element] {
		change.Counts[tag] = removed
	}
	return change
}

func (c *counters) send(entry counter, isOwn bool) error {
	switch {
	case c.has("queue"):
		c.queue.QueueBroadcast(named{entry.Key, encode(entry)})
	case isOwn:
		return c.outbox.Put(entry.Key, encode(entry))
	default:
		c.outbox.Forward(entry.Key, encode(entry))
	}
	return nil
}

func (c *counters) isVisible(id string) bool {
	name, _, _ := strings.Cut(id, "/")
	return !c.has("owned") || c.members[name] == id
}

func (c *counters) read() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	sums := map[string]int64{}
	for key, counts := range c.all {
		for id, n := range counts {
			switch {
			case !strings.HasSuffix(key, c.window()):
			case c.has("set") && n == added:
				sums[key] = 1
			case !c.has("set") && c.isVisible(id):
				sums[key] += n
			}
		}
	}
	return fmt.Sprint(sums)
}

// merge reports whether the entry was new.
func (c *counters) merge(entry counter, adds bool) (isNew bool) {
	maps.DeleteFunc(c.all, func(key string, _ map[string]int64) bool { return !strings.HasSuffix(key, c.window()) })
	if !strings.HasSuffix(entry.Key, c.window()) {
		return false
	}
	if c.all[entry.Key] == nil {
		c.all[entry.Key] = map[string]int64{}
	}
	counts := c.all[entry.Key]
	for id, n := range entry.Counts {
		if adds {
			counts[id] += n
		} else if n > counts[id] {
			counts[id], isNew = n, true
		}
	}
	return isNew
}

func (c *counters) receive(entry counter, adds bool) {
	if c.has("ignores everything") || !c.merge(entry, adds) || c.has("no forward") {
		return
	}
	if !c.has("forwards the message") {
		entry.Counts = c.all[entry.Key]
	}
	_ = c.send(entry, false)
}

func (c *counters) NotifyMsg(msg []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var entry counter
	if json.Unmarshal(msg, &entry) == nil {
		c.receive(entry, c.has("operations"))
	}
}

func (c *counters) MergeRemoteState(state []byte, _ bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all map[string]map[string]int64
	_ = json.Unmarshal(state, &all)
	for key, counts := range all {
		c.receive(counter{key, counts}, c.has("merge adds"))
	}
}

func (c *counters) LocalState(bool) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := map[string]map[string]int64{}
	for key, counts := range c.all {
		state[key] = maps.Clone(counts)
		maps.DeleteFunc(state[key], func(id string, _ int64) bool { return c.has("omits hidden") && !c.isVisible(id) })
	}
	return encode(state)
}

func (c *counters) GetBroadcasts(overhead, limit int) [][]byte {
	return c.queue.GetBroadcasts(overhead, limit)
}

func (c *counters) NodeMeta(int) []byte { return []byte(c.id) }

func (c *counters) NotifyJoin(n *memberlist.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.has("never takes back") || c.gone[n.Name] != string(n.Meta) {
		c.members[n.Name] = string(n.Meta)
	}
}

func (c *counters) NotifyUpdate(n *memberlist.Node) {
	if !c.has("ignores NotifyUpdate") {
		c.NotifyJoin(n)
	}
}

func (c *counters) NotifyLeave(n *memberlist.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.has("only some hide") && c.name > "node2" {
		return
	}
	c.members[n.Name], c.gone[n.Name] = "", string(n.Meta)
	for _, counts := range c.all {
		maps.DeleteFunc(counts, func(id string, _ int64) bool { return c.has("deletes in NotifyLeave") && id == string(n.Meta) })
	}
}
