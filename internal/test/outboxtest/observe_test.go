package outboxtest

import (
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
	"github.com/memberlist/memberlist/status"
)

// backlogOf returns the text of a member's problem send_backlog, or "".
func backlogOf(s *store) string {
	for _, p := range s.node.Problems() {
		if p.Code == memberlist.CodeSendBacklog {
			return p.Text
		}
	}
	return ""
}

func pageOf(s *store, path string) string {
	response := httptest.NewRecorder()
	status.Handler(s.node).ServeHTTP(response, httptest.NewRequest("GET", path, nil))
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

func TestOperatorsSeeBlockedReceiver(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(3)
		writer, release := c.stores[0], c.stores[1].block()
		defer release()
		c.put(writer, 3, large)
		time.Sleep(15 * time.Second)
		if buffered, problem := writer.outbox.Buffered(), backlogOf(writer); buffered != 3*large || problem != "" {
			t.Errorf("before the expiry, %d bytes are buffered, and the problem is %q", buffered, problem)
		}
		c.put(writer, 2, large)
		time.Sleep(16 * time.Second)
		for path, want := range map[string]string{
			"/json":     `"outbox":2`,
			"/json?":    `"outbox: expired":3`,
			"/metrics":  `memberlist_queue_length{queue="outbox"} 2`,
			"/metrics?": `{queue="outbox",reason="expired"} 3`,
			"/":         "messages in the Outbox: 2",
			"/?":        "The Outbox waits for member m01",
		} {
			if page := pageOf(writer, path); !strings.Contains(page, want) {
				t.Errorf("%s lacks %s:\n%s", path, want, page)
			}
		}
		release()
		time.Sleep(90 * time.Second)
		if buffered, problem := writer.outbox.Buffered(), backlogOf(writer); buffered != 0 || problem != "" {
			t.Errorf("afterwards, %d bytes are buffered, and the problem is %q", buffered, problem)
		}
	})
}

// The writer takes all others for dead, so its messages wait for no member. They
// expire from 20 s into the outage, and it is alone from 28 s. A check in between
// would rightly name a member.
func TestCutOffWriterBlamesNoMember(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(4)
		time.Sleep(8500 * time.Millisecond) // so the checks are at about 19 s and 29 s
		c.writeInOutage([]string{"m00"}, 45*time.Second)
		if problem := backlogOf(c.stores[0]); !strings.Contains(problem, "cut off") || strings.Contains(problem, "that member") {
			t.Errorf("the problem is %q", problem)
		}
	})
}

// rewrite puts the same keys again and again, for 45 seconds.
func (c *cluster) rewrite(s *store, keys, size int, interval time.Duration) {
	c.t.Helper()
	for range 45 * time.Second / interval {
		for key := range keys {
			if err := s.put(fmt.Sprint("key", key), size); err != nil {
				c.t.Fatal(err)
			}
		}
		time.Sleep(interval)
	}
}

// The messages replace each other before they can expire.
func TestStarvedKeysAreReported(t *testing.T) {
	for name, fault := range map[string]func(*cluster){
		"slow link":         func(c *cluster) { c.SetLine("m01", memberlisttest.Line{Down: memberlisttest.Mbit}) },
		"blocked NotifyMsg": func(c *cluster) { c.t.Cleanup(c.stores[1].block()) },
		"refused streams":   func(c *cluster) { c.Link("m00", "m01").Set(memberlisttest.Conditions{Refuse: 1}) },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				c.grow(2)
				fault(c)
				c.rewrite(c.stores[0], 100, 3000, time.Second)
				if problem := backlogOf(c.stores[0]); !strings.Contains(problem, "member m01") || !strings.Contains(problem, "rewritten") {
					t.Errorf("the problem is %q", problem)
				}
			})
		})
	}
}

// A message with the key always waits, but each bundle has the latest one.
func TestHotKeyIsNoBacklog(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		c.SetAll(memberlisttest.Conditions{Latency: 40 * time.Millisecond})
		c.rewrite(c.stores[0], 1, 2000, 20*time.Millisecond)
		if calls, problem := c.stores[1].calls.Load(), backlogOf(c.stores[0]); calls < 400 || problem != "" {
			t.Errorf("the other member has got %d versions, and the problem is %q", calls, problem)
		}
	})
}

// All bundles are full, but no message waits for long. The key of the progress never
// gets into a bundle, but gossip carries it.
func TestPacedImportIsNoBacklog(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		c.SetLine("m01", memberlisttest.Line{Down: memberlisttest.Mbit})
		writer, writes := c.stores[0], []write(nil)
		for range 45 {
			writes = append(writes, c.put(writer, 40-writer.outbox.Buffered()/large, large)...)
			if err := writer.put("progress", small); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if buffered, problem := writer.outbox.Buffered(), backlogOf(writer); buffered == 0 || problem != "" {
			t.Errorf("%d bytes are buffered, and the problem is %q", buffered, problem)
		}
		c.wantWithin(10*time.Second, writes, c.stores)
	})
}

// The member is declared dead before a message expires.
func TestLostHostIsNoBacklog(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(5)
		c.Partition([]string{"m01"})
		writer, peak := c.stores[0], 0
		for range 60 {
			c.put(writer, 1, small)
			if time.Sleep(time.Second); backlogOf(writer) != "" {
				t.Fatal(backlogOf(writer))
			}
			peak = max(peak, writer.outbox.Buffered())
		}
		if buffered := writer.outbox.Buffered(); peak < 3*small || buffered > 0 {
			t.Errorf("up to %d bytes have waited for the lost member, and %d still do", peak, buffered)
		}
	})
}

func TestFullOutbox(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		writer, release := c.stores[0], c.stores[1].block()
		defer release()
		const mib = 1 << 20
		writes := c.put(writer, 63, mib)
		if err := writer.put("more", mib); !errors.Is(err, memberlist.ErrOutboxFull) {
			t.Errorf("the 64th MiB: %v", err)
		}
		writer.outbox.Forward("more", encode("more", mib))
		if err := writer.put(writes[62].key, mib); err != nil {
			t.Errorf("a replacement: %v", err)
		}
		time.Sleep(10 * time.Second)
		if drops := writer.node.Stats().Dropped["outbox: queue full"]; drops != 2 || backlogOf(writer) == "" {
			t.Errorf("%d drops are counted, and the problem is %q", drops, backlogOf(writer))
		}
		release()
		c.wantWithin(aboutASecond, asOfNow(writes), c.stores)
		c.put(writer, 1, mib)
	})
}

// Each retry opens another stream, and each call of NotifyMsg blocks.
func TestBlockedReceiverKeepsItsSlots(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		streams := nodetest.Streams(c.stores[1].node)
		slots, open, release := streams.StreamSlots.Len(), streams.Open(), c.stores[1].block()
		defer release()
		for range 30 {
			c.put(c.stores[0], 1, large)
			time.Sleep(10 * time.Second)
		}
		if calls := c.stores[1].calls.Load(); calls < 20 {
			t.Errorf("only %d calls of NotifyMsg block", calls)
		}
		if streams.StreamSlots.Len() > slots+2 || streams.Open() > open+2 {
			t.Errorf("%d slots are in use, and %d streams open", streams.StreamSlots.Len(), streams.Open())
		}
		release()
		time.Sleep(time.Minute)
		if streams.Backlog.Held() != 0 || streams.ServedBytes.Held() > 1<<14 {
			t.Errorf("%d and %d bytes are still counted", streams.Backlog.Held(), streams.ServedBytes.Held())
		}
	})
}
