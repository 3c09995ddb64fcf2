package cluster

// The tests of this file check that a member whose host has vanished, or whose
// process stalls, delays no change on its way to the others, and that a slow
// member is not mistaken for one.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/link"
	"github.com/memberlist/memberlist/internal/cluster/protocol"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// silences are the ways in which members fall silent.
var silences = map[string]func(c *testCluster, names ...string){
	"vanished": func(c *testCluster, names ...string) {
		var alone [][]string
		for _, name := range names {
			alone = append(alone, []string{name})
		}
		c.net.Partition(alone...)
		c.t.Cleanup(c.net.Heal)
	},
	"stalled": func(c *testCluster, names ...string) {
		for _, name := range names {
			c.net.Pause(name)
			c.t.Cleanup(func() { c.net.Resume(name) })
		}
	},
}

// randomBytes returns a value that compression does not shorten.
func randomBytes(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// feed is a map and a topic on one member.
type feed struct {
	node   *Node
	values *Map[[]byte]
	topic  *Topic[[]byte]
}

// openFeeds opens them on some nodes, and waits until all know that.
func openFeeds(nodes []*Node) (feeds []feed) {
	for _, n := range nodes {
		feeds = append(feeds, feed{n, OpenMap[[]byte](n, "values"), OpenTopic[[]byte](n, "topic")})
	}
	time.Sleep(10 * time.Second)
	return feeds
}

// arrivals records when keys and messages are written, and how long they take.
type arrivals struct {
	mu      sync.Mutex
	written map[string]time.Time
	count   int
	longest time.Duration
}

// keyLength is the length of the keys of arrivals. A message begins with one.
const keyLength = 6

// newKey returns the key of a change that is about to be made.
func (a *arrivals) newKey() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	key := fmt.Sprintf("%0*d", keyLength, len(a.written))
	a.written[key] = time.Now()
	return key
}

func (a *arrivals) note(key string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.count++
	a.longest = max(a.longest, time.Since(a.written[key]))
}

// watchArrivals records the arrivals at some members until ctx ends.
func watchArrivals(ctx context.Context, feeds []feed) *arrivals {
	a := &arrivals{written: make(map[string]time.Time)}
	for _, f := range feeds {
		changes, messages := f.values.Watch(ctx), f.topic.Subscribe(ctx)
		go func() {
			for c := range changes {
				a.note(c.Key)
			}
		}()
		go func() {
			for m := range messages {
				a.note(string(m.Value[:keyLength]))
			}
		}()
	}
	time.Sleep(time.Second) // members disagree a little about the time of a message
	return a
}

// Members take turns in writing, from the moment at which others fall silent
// until their failure is about to be detected.
func TestSilentMemberDelaysNoChange(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	const pause, steps = 100 * time.Millisecond, 30
	put := func(f feed, key string, value []byte) error { return f.values.Put(key, value) }
	publish := func(f feed, key string, value []byte) error { return f.topic.Publish(append([]byte(key), value...)) }
	for name, test := range map[string]struct {
		members       int
		silent        []string // n1 is the first receiver of n0, and n2 that of n1
		write         func(f feed, key string, value []byte) error
		perStep, size int
	}{
		"large values": {9, []string{"n1"}, put, 1, 2000},
		"batches":      {9, []string{"n1"}, put, 30, 10},
		"messages":     {9, []string{"n1"}, publish, 1, 2000},
		"two in a row": {9, []string{"n1", "n2"}, put, 1, 2000},
		"full queues":  {3, []string{"n1"}, put, 2, 600_000},
	} {
		for how, silence := range silences {
			t.Run(name+", "+how, func(t *testing.T) {
				if name == "full queues" {
					longtest.Require(t)
				}
				run(t, test.members, func(t *testing.T, c *testCluster) {
					c.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
					healthy := without(openFeeds(c.nodes), test.silent...)
					a, value := watchArrivals(t.Context(), healthy), randomBytes(test.size)
					silence(c, test.silent...)
					for step := range steps {
						for range test.perStep {
							if err := test.write(healthy[step%len(healthy)], a.newKey(), value); err != nil {
								t.Fatal(err)
							}
						}
						time.Sleep(pause)
					}
					time.Sleep(time.Second)
					a.mu.Lock()
					defer a.mu.Unlock()
					if want := len(a.written) * len(healthy); a.count != want || a.longest > time.Second {
						t.Errorf("%d of %d changes have arrived, and the slowest has taken %v", a.count, want, a.longest)
					}
				})
			})
		}
	}
}

func without(feeds []feed, names ...string) []feed {
	return slices.DeleteFunc(feeds, func(f feed) bool { return slices.Contains(names, f.node.conf.Name) })
}

// Sync asks a random member. Calls overlap, so that there is always an attempt.
func TestSilentMembersDelayNoSync(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for how, silence := range silences {
		t.Run(how, func(t *testing.T) {
			run(t, 4, func(t *testing.T, c *testCluster) {
				c.net.SetAll(memberlisttest.Conditions{Latency: 5 * time.Millisecond})
				f := openFeeds(c.nodes)[0]
				silence(c, "n1")
				var calls sync.WaitGroup
				defer calls.Wait()
				for i := range 300 {
					calls.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), time.Second)
						defer cancel()
						if err := errors.Join(f.values.Put(fmt.Sprint(i), randomBytes(2000)), f.node.Sync(ctx)); err != nil {
							t.Errorf("change %d: %v", i, err)
						}
					})
					time.Sleep(10 * time.Millisecond)
				}
			})
		})
	}
}

// Members that are far away, or behind a full queue of the sender, answer late.
// Going around them would send the same again over the link that is too slow.
func TestSlowMemberIsNotSilent(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, test := range map[string]struct {
		latency time.Duration
		rate    int // of the uplink of the writer, in bytes per second
	}{
		"distant":         {250 * time.Millisecond, 100_000_000},
		"narrow":          {time.Millisecond, 125_000},
		"distant, narrow": {100 * time.Millisecond, 125_000},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 0, func(t *testing.T, c *testCluster) {
				narrow := &uplink{rate: test.rate}
				c.startWith(1, func(conf *memberlist.Config) {
					narrow.Transport, conf.Transport = conf.Transport.(*memberlisttest.Transport), narrow
				})
				c.startWith(7, asUsual)
				c.net.SetAll(memberlisttest.Conditions{Latency: test.latency})
				feeds := openFeeds(c.nodes)
				time.Sleep(time.Minute) // until the members know their distances
				const keys, size = 5, 100_000
				for i := range keys {
					if err := feeds[0].values.Put(fmt.Sprint(i), randomBytes(size)); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(time.Minute)
				if got := countKeys(feeds[7].values); got != keys {
					t.Errorf("the last member has %d of %d values", got, keys)
				}
				if copies := narrow.burstBytes.Load() / keys / size; copies != 2 {
					t.Errorf("the writer has sent its burst %d times, want once to each of its 2 receivers", copies)
				}
			})
		})
	}
}

// uplink sends the packets of a node, and the streams that it opens, through one
// queue with a limited rate.
type uplink struct {
	*memberlisttest.Transport
	rate       int          // in bytes per second
	burstBytes atomic.Int64 // of the messages of the tree

	mu     sync.Mutex
	freeAt time.Time
}

// enqueue returns the time until so many further bytes have left.
func (u *uplink) enqueue(size int) time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	wait := max(0, time.Until(u.freeAt)) + time.Duration(size)*time.Second/time.Duration(u.rate)
	u.freeAt = time.Now().Add(wait)
	return wait
}

// count ignores the entries that anti-entropy sends, which may share a bundle with a burst.
func (u *uplink) count(msg []byte) {
	if msg[0] == protocol.KindBurst {
		u.burstBytes.Add(int64(len(msg)))
	}
}

func (u *uplink) WriteToAddress(packet []byte, to memberlist.Address) (time.Time, error) {
	time.AfterFunc(u.enqueue(len(packet)), func() { _, _ = u.Transport.WriteToAddress(packet, to) })
	return time.Now(), nil
}

func (u *uplink) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	conn, err := u.Transport.DialAddressTimeout(to, timeout)
	if err != nil {
		return nil, err
	}
	return uplinkConn{conn, u}, nil
}

type uplinkConn struct {
	net.Conn
	uplink *uplink
}

func (c uplinkConn) Write(b []byte) (written int, err error) {
	const window = 32 << 10 // what one stream has in the queue
	if _, msg, isSharedData := bytes.Cut(b, []byte(format.Prefix)); isSharedData {
		if err := link.Unpack(msg, c.uplink.count); err != nil {
			panic(err)
		}
	}
	for part := range slices.Chunk(b, window) {
		time.Sleep(c.uplink.enqueue(len(part)))
		n, err := c.Conn.Write(part)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}
