package main

import (
	"context"
	"sync"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

const (
	maxAge      = time.Minute     // after which a cached value is loaded again
	maxItems    = 100_000         // maximum number of values that one instance caches
	askTimeout  = time.Second     // for a request to the instance that owns a key
	loadTimeout = 5 * time.Second // for reading a value that is not cached
)

// lookup requests the value of a key from the instance that owns the key.
var lookup = cluster.Query[string, string]{Name: "lookup"}

// cache holds the values of the keys that this instance owns: see cluster.Node.Owners.
type cache struct {
	node *cluster.Node
	load func(ctx context.Context, key string) (string, error) // reads a value that is not cached

	mu           sync.Mutex
	items        map[string]*item
	hits, misses int
}

// item is a cached value, which may still be loading.
type item struct {
	loaded  chan struct{} // closed when value and err are set
	value   string
	err     error
	expires time.Time
}

// newCache returns a cache. It also answers the lookup requests of other
// instances.
func newCache(node *cluster.Node, load func(context.Context, string) (string, error)) (*cache, error) {
	c := &cache{node: node, load: load, items: make(map[string]*item)}
	return c, lookup.Handle(node, func(ctx context.Context, _, key string) (string, error) { return c.local(ctx, key) })
}

// get returns the value of a key from its owner. If that instance fails or has
// just stopped, the next owner replaces it, and then this instance.
func (c *cache) get(ctx context.Context, key string) (string, error) {
	for _, owner := range c.node.Owners(key, 2) { // only instances that serve
		callCtx, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		if value, err := lookup.Call(callCtx, c.node, owner, key); err == nil {
			return value, nil
		}
	}
	return c.local(ctx, key)
}

// local returns the value of a key from the cache of this instance. Concurrent
// calls for the same key load its value only once.
func (c *cache) local(ctx context.Context, key string) (string, error) {
	item := c.item(key)
	select {
	case <-item.loaded:
		return item.value, item.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// item returns the item of a key. If there is none or it has expired, item
// creates one and starts to load its value.
func (c *cache) item(key string) *item {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.items[key]; known != nil && time.Now().Before(known.expires) {
		c.hits++
		return known
	}
	c.misses++
	if len(c.items) >= maxItems {
		for random := range c.items { // remove one item: Go iterates over maps in random order
			delete(c.items, random)
			break
		}
	}
	created := &item{loaded: make(chan struct{}), expires: time.Now().Add(maxAge)}
	c.items[key] = created
	go c.fill(key, created)
	return created
}

// fill loads the value of a new item. If that fails, it removes the item, so
// that errors are not cached.
func (c *cache) fill(key string, item *item) {
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	item.value, item.err = c.load(ctx, key)
	close(item.loaded)
	if item.err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.items[key] == item {
			delete(c.items, key)
		}
	}
}

// rows returns the statistics of the cache for the status page. They are a
// table with one row.
func (c *cache) rows() any {
	c.mu.Lock()
	defer c.mu.Unlock()
	return []map[string]int{{"items": len(c.items), "hits": c.hits, "misses": c.misses}}
}
