package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/diagnose"
)

// A value with a lifetime must be there until it ends, and then disappear on
// all nodes.
func TestPutTTL(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		if err := maps[0].PutTTL("tea", price{250}, 5*time.Minute); err != nil {
			t.Fatal(err)
		}
		time.Sleep(4 * time.Minute)
		c.waitForValue(0, maps, "tea", 250)
		time.Sleep(2 * time.Minute)
		c.waitForValue(0, maps, "tea", 0)
	})
}

// Another program has stored a text under a key. For a map of numbers, Watch
// must report this key as deleted, and continue with the next one.
func TestWatchUndecodableValue(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		texts, numbers := OpenMap[string](c.nodes[0], "m"), OpenMap[int](c.nodes[1], "m")
		changes := numbers.Watch(t.Context())
		put := func(key, text string) {
			if err := texts.Put(key, text); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		put("a", "text")
		var got []Change[int]
		for change := range changes {
			got = append(got, change)
			if len(got) == 2 {
				break
			}
			c.nodes[0].Close()
			if err := numbers.Put("b", 7); err != nil {
				t.Fatal(err)
			}
		}
		if !got[0].Deleted || !got[0].Undecodable || got[1].Undecodable || got[0].Key != "a" || got[0].Value != 0 || got[1].Deleted || got[1].Value != 7 {
			t.Errorf("got %+v, want a as deleted, and then b with 7", got)
		}
	})
}

// account is a value whose field ID has changed its type in a release.
type account[ID any] struct {
	ID   ID
	Name string
}

func TestEachReadReportsUndecodableValue(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		mustSucceed(t, OpenMap[account[string]](c.nodes[0], "accounts").Put("secret", account[string]{"u1", "Ann"}))
		node := c.start("n1")
		m := OpenMap[account[int]](node, "accounts")
		if _, ok, err := m.Lookup("absent"); ok || err != nil {
			t.Errorf("Lookup of an absent key: %v, %v", ok, err)
		}
		for method, isRight := range map[string]func() bool{
			"Get": func() bool {
				v, ok := m.Get("secret")
				return !ok && v == account[int]{}
			},
			"Lookup": func() bool {
				v, ok, err := m.Lookup("secret")
				return !ok && v == account[int]{} && errors.Is(err, ErrUndecodable)
			},
			"All":    func() bool { return len(maps.Collect(m.All())) == 0 },
			"Prefix": func() bool { return len(maps.Collect(m.Prefix("s"))) == 0 },
			"Update": func() bool {
				err := m.Update("secret", func(v account[int], _ bool) (account[int], error) { return v, nil })
				return errors.Is(err, ErrUndecodable)
			},
			"Watch": func() bool {
				for change := range m.Watch(t.Context()) {
					return change.Undecodable && change.Value == account[int]{}
				}
				return false
			},
		} {
			time.Sleep(undecodableMemory)
			wantProblem(t, node, diagnose.Undecodable, false)
			if !isRight() {
				t.Errorf("%s has the wrong result", method)
			}
			if got := fmt.Sprint(node.Memberlist().Problems()); !strings.Contains(got, `map "accounts"`) || strings.Contains(got, "secret") {
				t.Errorf("problems after %s: %s; want the map's name, but no key", method, got)
			}
		}
	})
}

// A key can be a session's token. A member's name is no secret.
func TestMessagesShowOnlyHintOfKey(t *testing.T) {
	t.Parallel()
	const token = "EXAMPLETOKENOFASESSION2345"
	run(t, 1, func(t *testing.T, c *testCluster) {
		mustSucceed(t, OpenMap[string](c.nodes[0], "sessions").Put(token, "text"), OpenMemberMap[string](c.nodes[0], "load").Set("text"))
		var log strings.Builder
		node := c.add(c.newWith("n1", func(conf *memberlist.Config) { conf.LogOutput = &log }))
		sessions, load := OpenMap[int](node, "sessions"), OpenMemberMap[int](node, "load")
		c.eventually(time.Minute, "the values arrive", func() bool { return sessions.Len() == 1 && load.Len() == 1 })
		_, _, err := sessions.Lookup(token)
		updateErr := sessions.Update(token, plusOne)
		mustSucceed(t, node.Close()) // it writes the log
		for _, message := range []string{fmt.Sprint(err), fmt.Sprint(updateErr), log.String()} {
			if !strings.Contains(message, token[:8]) || strings.Contains(message, token[:9]) {
				t.Errorf("want only the key's first 8 characters in: %s", message)
			}
		}
		if _, _, err := load.Lookup("n0"); !strings.Contains(fmt.Sprint(err), `"n0"`) {
			t.Errorf("want the member's name in: %v", err)
		}
	})
}

// firstByte panics when it decodes no bytes.
type firstByte byte

func (b firstByte) MarshalBinary() ([]byte, error) { return []byte{byte(b)}, nil }

func (b *firstByte) UnmarshalBinary(data []byte) error {
	*b = firstByte(data[0])
	return nil
}

func TestValueThatPanicsIsUndecodable(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		m := OpenMemberMap[firstByte](c.nodes[1], "m")
		mustSucceed(t, OpenMemberMap[string](c.nodes[0], "m").Set(""))
		c.eventually(time.Minute, "the value arrives", func() bool { return m.Len() == 1 })
		if _, ok, err := m.Lookup("n0"); ok || !errors.Is(err, ErrUndecodable) {
			t.Errorf("got %v, %v", ok, err)
		}
	})
}

func TestUndecodableMessagesAreMissed(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		texts, numbers := OpenTopic[string](c.nodes[0], "t"), OpenTopic[int](c.nodes[1], "t")
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		messages, gaps := numbers.Subscribe(ctx), numbers.Gaps(ctx)
		go func() {
			for range gaps { // no message has been decoded yet
				time.Sleep(5 * time.Second)
				mustSucceed(t, texts.Publish("7"))
				return
			}
		}()
		time.Sleep(time.Second)
		for range 5 {
			mustSucceed(t, texts.Publish("text"))
		}
		if got := slices.Collect(messages); len(got) != 1 || got[0].Missed != 5 {
			t.Errorf("got %+v, want a gap, and then one message with Missed 5", got)
		}
		wantProblem(t, c.nodes[1], diagnose.Undecodable, true)
	})
}

func TestLenAndPrefix(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		texts, numbers := OpenMap[string](c.nodes[0], "m"), OpenMap[int](c.nodes[1], "m")
		time.Sleep(time.Second)
		mustSucceed(t, texts.Put("a/3", "3"), texts.Put("a/", "0"), texts.Put("a/1", "1"), texts.Put("ba/", "no number"),
			texts.Put("a/deleted", "4"), texts.Delete("a/deleted"), texts.PutTTL("a/expired", "5", time.Second))
		time.Sleep(10 * time.Second)
		var got []string
		for key, n := range numbers.Prefix("a/") {
			got = append(got, fmt.Sprint(key, "=", n))
		}
		if want := []string{"a/=0", "a/1=1", "a/3=3"}; !slices.Equal(got, want) || numbers.Len() != 4 {
			t.Errorf("got %v of %d keys, want %v of 4", got, numbers.Len(), want)
		}
		wantProblem(t, c.nodes[1], diagnose.Undecodable, false) // only the matches were decoded
	})
}

func plusOne(n int, _ bool) (int, error) { return n + 1, nil }

func TestUpdateKeepsExpiry(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		a, b := OpenMap[int](c.nodes[0], "m"), OpenMap[int](c.nodes[1], "m")
		mustSucceed(t, a.PutTTL("expiring", 1, time.Minute), a.PutTTL("put", 1, time.Minute), a.PutTTL("ttl-0", 1, time.Minute), a.Put("permanent", 1))
		time.Sleep(20 * time.Second)
		mustSucceed(t, b.Update("expiring", plusOne), b.Update("new", plusOne), b.Update("permanent", plusOne),
			b.Put("put", 2), b.UpdateTTL("ttl-0", 0, plusOne))
		time.Sleep(39 * time.Second)
		if n, _ := a.Get("expiring"); n != 2 {
			t.Errorf("just before its expiry, the updated key has %d, want 2", n)
		}
		time.Sleep(5 * time.Second)
		want := map[string]int{"new": 1, "permanent": 2, "put": 2, "ttl-0": 2}
		for _, m := range []*Map[int]{a, b} {
			if got := maps.Collect(m.All()); !maps.Equal(got, want) {
				t.Errorf("after the expiry: %v, want %v", got, want)
			}
		}
	})
}

func TestUpdateKeepTTL(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		a, b := OpenMap[int](c.nodes[0], "m"), OpenMap[int](c.nodes[1], "m")
		mustSucceed(t, a.PutTTL("expiring", 1, time.Minute), a.Put("permanent", 1))
		time.Sleep(20 * time.Second)
		for _, key := range []string{"expiring", "new", "permanent"} {
			mustSucceed(t, b.UpdateKeepTTL(key, time.Hour, plusOne))
		}
		time.Sleep(10 * time.Second)
		var got []string
		for _, e := range c.nodes[0].Inspect(10)[0].Entries {
			got = append(got, fmt.Sprint(e.Key, " ", e.Value, " ", e.TTL.Round(time.Second)))
		}
		if want := []string{"expiring 2 30s", "new 1 59m50s", "permanent 2 0s"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// A rate limiter's window must end, however often its key is updated, and even
// while the update's function runs.
func TestUpdateKeepTTLLetsBusyKeyExpire(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		m := OpenMap[int](c.nodes[0], "m")
		for range 150 {
			mustSucceed(t, m.UpdateKeepTTL("hits", 10*time.Millisecond, func(n int, ok bool) (int, error) {
				time.Sleep(100 * time.Microsecond)
				return plusOne(n, ok)
			}))
		}
		if n, _ := m.Get("hits"); n < 50 || n > 60 {
			t.Errorf("%d hits, want those of the last 5 or 6 ms", n)
		}
	})
}

func mustSucceed(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
}
