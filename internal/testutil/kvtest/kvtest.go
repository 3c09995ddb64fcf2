// Package kvtest is the load balancer and the client of a cluster whose members
// are processes of examples/delegate.
package kvtest

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// writeInterval lets several writes fall into each step of a rolling deploy.
const writeInterval = 10 * time.Millisecond

// Every largeEvery-th write has largeValue, which exceeds a packet. More of them
// could fill the map.
const largeEvery = 31

var largeValue = strings.Repeat("x", 1500)

// Client writes a new key to each member in turn, until Verify or the test ends.
// Only the test's goroutine may call its methods.
type Client struct {
	t       testing.TB
	stop    func()
	deleted []string // keys that Delete has removed

	mu      sync.Mutex // is held during a write
	urls    map[*proctest.Process]string
	written []string                       // the acknowledged keys
	byOne   map[*proctest.Process][]string // the same, by the member that took them
}

// NewClient returns a client without members.
func NewClient(t testing.TB) *Client {
	c := &Client{t: t, urls: make(map[*proctest.Process]string), byOne: make(map[*proctest.Process][]string)}
	done := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(writeInterval):
				c.write()
			}
		}
	})
	c.stop = sync.OnceFunc(func() {
		close(done)
		writer.Wait()
	})
	return c
}

// write writes a new key to each member.
func (c *Client) write() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p, url := range c.urls {
		key := fmt.Sprint("k", len(c.written))
		if status, body := put(url+"/"+key, len(c.written)%largeEvery == 0); status != http.StatusNoContent {
			c.t.Errorf("%s rejects a write: %d %s", p.Name, status, body)
			delete(c.urls, p)
			continue
		}
		c.written, c.byOne[p] = append(c.written, key), append(c.byOne[p], key)
	}
}

func put(url string, isLarge bool) (status int, body string) {
	if isLarge {
		return send(http.MethodPut, url, largeValue)
	}
	return Request(http.MethodPut, url)
}

// Add waits until a process says that it serves, and begins to write to it.
func (c *Client) Add(p *proctest.Process) {
	c.t.Helper()
	c.AddAt(p, p.Expect(` serves (\S+/kv)$`)[1])
}

// AddAt writes to a process at the given URL from now on.
func (c *Client) AddAt(p *proctest.Process, url string) {
	c.t.Cleanup(c.stop) // before the process is killed
	c.mu.Lock()
	defer c.mu.Unlock()
	c.urls[p] = url
}

// Delete writes a new key to a member, and deletes it there once all members have it.
func (c *Client) Delete(p *proctest.Process) {
	c.t.Helper()
	c.mu.Lock()
	urls := maps.Clone(c.urls)
	c.mu.Unlock()
	key := fmt.Sprint("d", len(c.deleted))
	change := func(method string) {
		if status, body := Request(method, urls[p]+"/"+key); status != http.StatusNoContent {
			c.t.Fatalf("%s rejects a %s: %d %s", p.Name, method, status, body)
		}
	}
	change(http.MethodPut)
	c.await(urls, HasKeys, []string{key})
	change(http.MethodDelete)
	c.deleted = append(c.deleted, key)
}

// Terminate stops a member gracefully, directly after its last write.
func (c *Client) Terminate(p *proctest.Process) {
	c.t.Helper()
	c.write()
	c.mu.Lock()
	delete(c.urls, p)
	c.mu.Unlock()
	p.Signal(syscall.SIGTERM)
	p.WantExit(0)
}

// Kill kills a member as soon as the others have its writes. Their own writes go on.
func (c *Client) Kill(p *proctest.Process) {
	c.t.Helper()
	c.write()
	c.mu.Lock()
	delete(c.urls, p)
	keys, urls := c.byOne[p], maps.Clone(c.urls)
	c.mu.Unlock()
	c.await(urls, HasKeys, keys)
	p.Signal(syscall.SIGKILL)
	p.WantExit(-1)
}

// Replicated waits until all members have the keys written so far, and returns
// these.
func (c *Client) Replicated() []string {
	c.t.Helper()
	c.mu.Lock()
	keys, urls := slices.Clone(c.written), maps.Clone(c.urls)
	c.mu.Unlock()
	c.await(urls, HasKeys, keys)
	return keys
}

// await waits until the given members pass a check of the keys.
func (c *Client) await(urls map[*proctest.Process]string, check func(url string, keys []string) error, keys []string) {
	c.t.Helper()
	for p, url := range urls {
		for begun := time.Now(); ; time.Sleep(50 * time.Millisecond) {
			err := check(url, keys)
			if err == nil {
				break
			}
			if time.Since(begun) > 2*proctest.Patience { // several push/pulls
				c.t.Fatalf("%s: %v", p.Name, err)
			}
		}
	}
}

// Verify ends the writes, and waits until all members have each of them, and none
// has a deleted key.
func (c *Client) Verify() {
	c.t.Helper()
	c.stop()
	c.await(c.urls, lacksKeys, c.deleted)
	c.t.Logf("all members have the %d acknowledged writes", len(c.Replicated()))
}

// HasKeys returns an error unless the map at url has all keys.
func HasKeys(url string, keys []string) error {
	status, body := Request(http.MethodGet, url)
	var values map[string]string
	if err := json.Unmarshal([]byte(body), &values); err != nil {
		return fmt.Errorf("GET %s: %d %s", url, status, body)
	}
	missing := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return values[key] != "" })
	if len(missing) > 0 {
		return fmt.Errorf("%d of %d keys are missing, first %s", len(missing), len(keys), missing[0])
	}
	return nil
}

// lacksKeys returns an error if the map at url has one of the keys.
func lacksKeys(url string, keys []string) error {
	for _, key := range keys {
		if status, body := Request(http.MethodGet, url+"/"+key); status != http.StatusNotFound {
			return fmt.Errorf("GET of the deleted key %s: %d %s", key, status, body)
		}
	}
	return nil
}

// client uses no proxy, and no connection of an earlier process.
var client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: proctest.Patience}

// Request returns the status and the body of a response, or 0 and an error's text.
func Request(method, url string) (status int, body string) { return send(method, url, "value") }

func send(method, url, value string) (status int, body string) {
	request, err := http.NewRequest(method, url, strings.NewReader(value))
	if err != nil {
		return 0, err.Error()
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}
