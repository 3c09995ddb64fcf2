package everyday

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

// service is a program, together with what its clients know.
type service interface {
	// open is what a pod does before Start.
	open(f *fleet, p *pod) handler
}

// stateful is a service that stores what its clients write.
type stateful interface {
	// lost returns the number of acknowledged writes that a pod lacks.
	lost(p *pod) int
	// reset forgets the writes, for the next run.
	reset()
}

// noise is data that compression does not shorten. It must not be modified.
var noise = func() []byte {
	b := make([]byte, 2*mB)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
}()

// payload returns a random part of noise.
func (f *fleet) payload(size int) []byte { return noise[f.rand.IntN(len(noise)-size):][:size] }

// counter counts per key, with Put and Sync on the owner of the key's shard.
type counter struct {
	quorum bool // w0, w1 and w2 vote
	reads  bool // clients only read, so Sync has no part in their latency

	ranOn [shardCount]atomic.Value // name of the pod that has last started each shard
	acked [customers]atomic.Int64
}

const (
	shardCount = 32
	customers  = 100
	lease      = 5 * time.Second
)

var (
	add = cluster.ShardQuery[int, int]{Name: "add"}
	get = cluster.ShardQuery[struct{}, int]{Name: "get"}
)

func customer(i int) string { return fmt.Sprint("customer-", i) }

func counts(p *pod) *cluster.Map[int] { return cluster.OpenMap[int](p.Node, "counts") }

func (c *counter) open(f *fleet, p *pod) handler {
	options := []cluster.ShardOption{cluster.WithSplitBrain()}
	if c.quorum {
		options[0] = cluster.WithQuorum([]string{"w0", "w1", "w2"}, lease)
	}
	totals, shards := counts(p), cluster.OpenShards(p.Node, "counters", shardCount, options...)
	go shards.Run(p.ctx, func(ctx context.Context, shard cluster.Shard) {
		c.ranOn[shard.Index].Store(p.name)
		if c.reads {
			read(ctx, shard, totals)
		} else {
			count(ctx, shard, p.Node, totals)
		}
	})
	return func(ctx context.Context, needs func(string)) error {
		i := f.rand.IntN(customers)
		owner, _ := c.ranOn[shards.Index(customer(i))].Load().(string)
		needs(owner)
		// The request may go to the shard's next owner. docs/cluster/messages.md lets it
		// fail if that "left, failed or restarted during the call".
		next, _ := shards.Owner(customer(i))
		defer func() {
			if f.hasCrashed(next.Name) {
				needs(next.Name)
			}
		}()
		if c.reads {
			_, err := get.Call(ctx, shards, customer(i), struct{}{})
			return err
		}
		_, err := add.Call(ctx, shards, customer(i), 1)
		if err == nil {
			c.acked[i].Add(1)
		}
		return err
	}
}

// count serves the keys of one shard.
func count(ctx context.Context, shard cluster.Shard, node *cluster.Node, totals *cluster.Map[int]) {
	var mu sync.Mutex
	add.Handle(shard, func(ctx context.Context, key string, n int) (int, error) {
		mu.Lock()
		total, _ := totals.Get(key)
		err := totals.Put(key, total+n)
		mu.Unlock()
		if err != nil {
			return 0, err
		}
		return total + n, node.Sync(ctx)
	})
	<-ctx.Done()
}

func read(ctx context.Context, shard cluster.Shard, totals *cluster.Map[int]) {
	get.Handle(shard, func(_ context.Context, key string, _ struct{}) (int, error) {
		total, _ := totals.Get(key)
		return total, nil
	})
	<-ctx.Done()
}

func (c *counter) reset() { clear(c.acked[:]) }

func (c *counter) lost(p *pod) (n int) {
	for i := range customers {
		total, _ := counts(p).Get(customer(i))
		n += max(0, int(c.acked[i].Load())-total)
	}
	return n
}

// records are sessions or jobs. Each request puts a new key, deletes an earlier
// one, and waits for Sync.
type records struct {
	ttl       time.Duration // 0 means none
	abandoned bool          // keys are not deleted, so they expire

	last atomic.Int64 // number of the latest key; the first is 1
}

// liveRecords is the number of the latest keys that are not deleted yet.
const liveRecords = 10

// recordKey returns a key that is as long as a UUID.
func recordKey(n int64) string { return fmt.Sprintf("%036d", n) }

func (r *records) open(_ *fleet, p *pod) handler {
	m := cluster.OpenMap[string](p.Node, "records")
	return func(ctx context.Context, _ func(string)) error {
		n := r.last.Add(1)
		err := m.PutTTL(recordKey(n), "user", r.ttl)
		if n > liveRecords && !r.abandoned {
			err = errors.Join(err, m.Delete(recordKey(n-liveRecords)))
		}
		return errors.Join(err, p.Sync(ctx))
	}
}

func (r *records) reset() { r.last.Store(0) }

// lost also counts deleted keys that are back.
func (r *records) lost(p *pod) int {
	missing, back := liveRecords, 0
	for key := range cluster.OpenMap[string](p.Node, "records").All() {
		if key > recordKey(r.last.Load()-liveRecords) {
			missing--
		} else if !r.abandoned {
			back++
		}
	}
	return missing + back
}

// cache asks the owner of a key, and then its fallback. Most values fit into a
// packet, but not all.
type cache struct{}

func (cache) open(f *fleet, p *pod) handler {
	lookup := cluster.Query[int, []byte]{Name: "lookup"}
	sizes := []int{100, 100, 100, 100, 100, 100, kB, kB, 5 * kB, 20 * kB}
	f.check(p, lookup.Handle(p.Node, func(_ context.Context, _ string, key int) ([]byte, error) {
		return f.payload(sizes[key%len(sizes)]), nil
	}))
	return func(ctx context.Context, needs func(string)) error {
		key, err := f.rand.IntN(10_000), errors.New("no owner")
		for i, owner := range p.Owners(fmt.Sprint(key), 2) {
			if i == 0 {
				needs(owner)
			}
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			_, err = lookup.Call(ctx, p.Node, owner, key)
			cancel()
			if err == nil {
				break
			}
		}
		return err
	}
}

// rpc is a query that all pods send to w0.
type rpc struct {
	request, response int           // sizes in bytes
	rareRequest       int           // unless 0, the size of one request in 100
	work              time.Duration // of the handler
	timeout           time.Duration // of the caller; 0 means a minute
	hungBackend       bool          // one request in 10 needs a backend that never answers

	calls atomic.Int64
}

// backend is the name of something that is not a pod, for fleet.trouble.
const backend = "backend"

func (r *rpc) open(f *fleet, p *pod) handler {
	query := cluster.Query[[]byte, []byte]{Name: "work"}
	f.trouble(backend)
	f.check(p, query.Handle(p.Node, func(ctx context.Context, _ string, request []byte) ([]byte, error) {
		if string(request) == backend {
			<-ctx.Done()
		}
		time.Sleep(r.work)
		return f.payload(r.response), ctx.Err()
	}))
	return func(ctx context.Context, needs func(string)) error {
		request := f.payload(r.request)
		switch n := r.calls.Add(1); {
		case r.hungBackend && n%10 == 0:
			request = []byte(backend)
			needs(backend)
		case r.rareRequest > 0 && n%100 == 0:
			request = f.payload(r.rareRequest)
		}
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.timeout, time.Minute))
		defer cancel()
		needs("w0")
		_, err := query.Call(ctx, p.Node, "w0", request)
		return err
	}
}

// feed spreads values to all pods. A request lasts from the write on one pod
// until a reader on a random pod has the value.
type feed struct {
	topic bool // otherwise a map
	size  int  // of a value

	last    atomic.Int64 // number of the latest value
	waiting sync.Map     // for each awaited delivery, a channel to close
}

type delivery struct{ key, pod string }

// feedTimeout is how long a reader waits.
const feedTimeout = 10 * time.Second

func values(p *pod) *cluster.Map[[]byte] { return cluster.OpenMap[[]byte](p.Node, "values") }

func news(p *pod) *cluster.Topic[[]byte] { return cluster.OpenTopic[[]byte](p.Node, "news") }

func (d *feed) open(f *fleet, p *pod) handler {
	if d.topic {
		d.readTopic(p)
	} else {
		d.readMap(p)
	}
	return func(_ context.Context, needs func(string)) error {
		reader, release := f.pick()
		defer release()
		needs(reader.name)
		key := recordKey(d.last.Add(1))
		arrived := d.expect(key, reader)
		if err := d.write(p, key, f.payload(d.size)); err != nil {
			return err
		}
		select {
		case <-arrived:
			return nil
		case <-time.After(feedTimeout):
			return fmt.Errorf("a value from %s has not reached %s", p.name, reader.name)
		}
	}
}

func (d *feed) write(p *pod, key string, value []byte) error {
	if d.topic {
		return news(p).Publish(append([]byte(key), value...))
	}
	return values(p).Put(key, value)
}

func (d *feed) readMap(p *pod) {
	changes := values(p).Watch(p.ctx)
	go func() {
		for c := range changes {
			d.deliver(c.Key, p)
		}
	}()
}

func (d *feed) readTopic(p *pod) {
	messages := news(p).Subscribe(p.ctx)
	go func() {
		for m := range messages {
			d.deliver(string(m.Value[:len(m.Value)-d.size]), p)
		}
	}()
}

// expect returns a channel that is closed when a pod has read a value.
func (d *feed) expect(key string, p *pod) <-chan struct{} {
	arrived := make(chan struct{})
	d.waiting.Store(delivery{key, p.name}, arrived)
	return arrived
}

func (d *feed) deliver(key string, p *pod) {
	if arrived, ok := d.waiting.LoadAndDelete(delivery{key, p.name}); ok {
		close(arrived.(chan struct{}))
	}
}
