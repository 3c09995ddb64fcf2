package delegatetest

import (
	"errors"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A program is correct if it needs no advice. Each of want is a regular expression.
type program struct {
	start starter
	want  []string
}

func wrong(start starter, want ...string) program { return program{start, want} }

// correct are the shapes that programs have. The short tests run those marked with *.
var correct = map[string]starter{
	"*store":                  lww(),
	"store with a queue":      lww("queue"),
	"*locked file":            lockingFile(lww()),
	"batches":                 lww("batches"),
	"heartbeats":              lww("heartbeats"),
	"skips idle writes":       lww("skips idle writes"),
	"toggles":                 lww("toggles"),
	"toggles in batches":      lww("toggles", "batches"),
	"clock never goes back":   checkingClock(lww()),
	"own entry at the start":  lww("own entry"),
	"counters":                counting(),
	"counters with a queue":   counting("queue"),
	"windows":                 lww("windows"),
	"windows in batches":      lww("windows", "batches"),
	"one batch per window":    lww("windows", "batches", "each second"),
	"brief entries":           expiring("brief"),
	"brief, swept entries":    expiring("brief", "sweeps"),
	"brief, merged later":     expiring("brief", "merges later"),
	"brief and throttled":     expiring("brief", "throttled"),
	"brief with quick tokens": limited(rateLimit{burst: 1, refill: 100 * time.Microsecond}, "brief"),
	"brief with slow tokens":  limited(rateLimit{burst: 30, refill: 200 * time.Millisecond}, "brief"),
	"brief with state tokens": limited(rateLimit{burst: 2, refill: 200 * time.Millisecond, onlyStates: true}, "brief"),
	"rate limiter":            counting("windows"),
	"observed-remove set":     counting("set"),
	"entries of members":      counting("owned"),
	"entries that expire":     expiring(),
	"large broadcasts":        with(func(c *memberlist.Config) { c.LargeBroadcastSize = 1 << 20 }, lww("queue", "large")),
	"copied Config":           copyingConfig(lww()),
	"refuses writes":          wrapped(lww(), refuseEveryOther),
	"WAN timers":              with(useWANTimers, lww("queue")),
	"key, label and a logger": with(secure, lww()),
	"wrapped transport": with(func(c *memberlist.Config) {
		c.Transport = struct{ memberlist.Transport }{c.Transport}
	}, lww()),
}

const (
	// allElse is expected by the programs that fail only after all situations.
	allElse = "All other checks have passed"

	// These conditions must accompany a cure that is harmful without them.
	mergeFirst = "First make sure that .*breaks ties.*tombstone"
	toOutbox   = "all of these at once: .*breaks ties.*tombstone.*whole entry"
	ifHidden   = "only after the longest outage.*start time"

	// orTombstones also accepts the advice on missing tombstones. Some seeds
	// delete a key before a push/pull has shown the program's other mistake.
	orTombstones = "|A late message undid .*as a tombstone.*Include tombstones in LocalState"
)

// wrongPrograms are grouped by their kind of mistake. The short tests run those marked with *.
var wrongPrograms = map[string]program{
	// The test's own functions
	"*no Read":         wrong(wrapped(lww(), func(r *memberlisttest.Replica) { r.Read = nil }), "with List, Write and Read"),
	"*other transport": wrong(with(useOtherTransport, lww()), "not on the test's network"),
	"*no delegate":     wrong(lww("no delegate"), "Set Config.Delegate"),
	"*different labels": wrong(with(func(c *memberlist.Config) { c.Label = c.Name }, lww()),
		"same Label", "node2 cannot join node1"),
	"*Write fails": wrong(wrapped(lww(), func(r *memberlisttest.Replica) {
		r.Write = func(*rand.Rand) error { return errors.New("no\x1b[2J such key") }
	}), "let Write return nil", `"no\\x1b\[2J such key"`),
	"*idle Write": wrong(wrapped(lww(), func(r *memberlisttest.Replica) {
		r.Write = func(*rand.Rand) error { return nil }
	}), "would prove nothing", "0 of 200"),
	"*constant Read": wrong(wrapped(lww(), func(r *memberlisttest.Replica) {
		r.Read = func() string { return "ok" }
	}), "would prove nothing", "reads `ok`"),
	"*Read shows the clock": wrong(wrapped(lww(), func(r *memberlisttest.Replica) {
		r.Read = func() string { return time.Now().String() }
	}), "would prove nothing"),
	"*Read shows the name": wrong(wrapped(lww(), func(r *memberlisttest.Replica) {
		r.Read = r.List.LocalNode().String
	}), "differ before the first write", "node1 reads `node1`", "stored versions", mergeFirst),
	"*unsorted Read": wrong(lww("unsorted"), "Sort what it takes from a map"),
	"*shared data":   wrong(sharingData(lww()), "its own data"),

	// Programs that cannot be tested
	"*stateless":                 wrong(with(func(c *memberlist.Config) { c.Stateless = true }, lww()), "A Stateless member keeps no data"),
	"*no gossip":                 wrong(with(func(c *memberlist.Config) { c.GossipInterval = 0 }, lww("queue")), "gossip, which is off"),
	"*endless broadcasts":        wrong(lww("endless"), "never runs out", "returned `status`"),
	"*direct messages":           wrong(lww("direct"), "in direct messages"),
	"expiry by a sweep":          wrong(expiring("sweeps"), "hide an entry as soon as it has expired"),
	"delayed heartbeats":         wrong(lww("heartbeats", "batches"), "Leave heartbeats"),
	"direct and broadcast":       wrong(lww("also direct"), "direct message beside its broadcast"),
	"early expiry by LocalState": wrong(expiring("LocalState sweeps", "brief"), "LocalState changed the result of Read"),
	"*expiry by LocalState":      wrong(expiring("LocalState sweeps"), "LocalState changed the result of Read"),

	// Mistakes that expiry must not hide
	"*limiter ignores everything":  wrong(counting("windows", "ignores everything"), "expired before the members agreed"),
	"limiter sends operations":     wrong(counting("windows", "operations"), "expired before", "arrived twice"),
	"limiter adds states":          wrong(counting("windows", "merge adds"), "expired before|must merge each entry"),
	"limiter does not forward":     wrong(counting("windows", "no forward"), "NotifyMsg did not forward", "MergeRemoteState did not forward", allElse),
	"limiter forwards the message": wrong(counting("windows", "forwards the message"), "Forward the merged entry"),
	"windows ignore batches":       wrong(lww("windows", "batches", "ignores messages"), "expired before", "by a message"),
	"windows merge only joins":     wrong(lww("windows", "merges only joins"), "expired before", "join = false"),
	"windows without a tie-break":  wrong(lww("windows", "no tie-break"), "break the tie"),

	// Mistakes that missing forwarding must not hide
	"no Forward, no version":      wrong(lww("queue", "no forward", "no version"), "Give each entry a version|by its version"),
	"no Forward, no tie-break":    wrong(lww("no forward", "no tie-break"), "break the tie"),
	"no Forward, wrong echo":      wrong(lww("no forward", "takes echo for conflict"), "when it came back"),
	"no Forward, reused numbers":  wrong(counting("no forward", "name as ID"), "its own ID"),
	"wrong Forward, no tie-break": wrong(lww("forwards only the key in NotifyMsg", "no tie-break"), "break the tie", "earlier finding: What NotifyMsg forwarded"),
	"no Forward, with heartbeats": wrong(lww("no forward", "heartbeats"), allElse),

	// Mistakes that the cure for another one would make harmful
	"only joins, no tombstones":      wrong(lww("queue", "merges only joins", "no forward", "no tombstones"), mergeFirst+".*whatever join is"+orTombstones),
	"partial state, no tombstones":   wrong(lww("omits others' writes", "no tombstones"), mergeFirst+".*LocalState must return all entries"+orTombstones),
	"replaced state, no tombstones":  wrong(lww("replaces at join", "no tombstones"), "never replace", mergeFirst),
	"unsent writes, no tombstones":   wrong(lww("queue", "no put", "no tombstones"), "queue each write", mergeFirst),
	"unread messages, no tombstones": wrong(lww("ignores messages", "no tombstones"), "must decode each message", mergeFirst),
	"direct, no tombstones":          wrong(lww("direct", "no tombstones"), "in direct messages", toOutbox),
	"endless, no tombstones":         wrong(lww("endless", "no tombstones"), "never runs out", toOutbox),
	"no tombstones, no tie-break":    wrong(lww("no tombstones", "no tie-break"), "A late message", "Break ties", "Include tombstones in LocalState"),

	// Changes that are not sent
	"*no Put":                wrong(lww("no put"), "call Put for each write", "sent nothing", mergeFirst),
	"no Put of deletes":      wrong(lww("no put of deletes"), "call Put for each write"),
	"nothing queued":         wrong(lww("queue", "no put"), "Set Config.Outbox", "periodic push/pull"),
	"*oversized broadcast":   wrong(lww("queue", "large"), "does not fit into a packet", "limit of 1394", mergeFirst),
	"no Forward":             wrong(lww("no forward in NotifyMsg"), "NotifyMsg did not forward", allElse),
	"*no Forward in a queue": wrong(lww("queue", "no forward in NotifyMsg"), "NotifyMsg did not forward", "QueueBroadcast stands for", "the whole entry", allElse),
	"no Forward in a join":   wrong(copyingConfig(lww("no forward in merge true")), "MergeRemoteState did not forward a change, with join = true", allElse),
	"no Forward in a merge":  wrong(lww("queue", "no forward in merge false"), "with join = false", "nothing from the first join", allElse),
	"own entry not queued":   wrong(lww("queue", "own entry", "no forward in merge true"), "Put them after Create"),

	// Messages that lack a change
	"version is not raised":      wrong(lww("same version"), "version that is higher|version must exceed the stored one"),
	"Forward lacks the value":    wrong(lww("forwards only the key in NotifyMsg"), "What NotifyMsg forwarded lacks", allElse),
	"merge forwards no value":    wrong(lww("forwards only the key in merge false"), "What MergeRemoteState forwarded lacks", allElse),
	"*one key":                   wrong(lww("one key"), "Give each entry its own key|give them different keys", "under the key `entry`", "forward no copy"),
	"one name in a queue":        wrong(lww("queue", "one key"), "key of its own", "a broadcast's name for the key", mergeFirst),
	"forwards the message":       wrong(counting("forwards the message"), "replaced a waiting one", "Forward the merged entry"),
	"queues the message":         wrong(counting("queue", "forwards the message"), "only one was forwarded", "Forward the merged entry"),
	"drops messages when loaded": wrong(lww("drops in large clusters"), "written at once", "node20 reads", "Finished"),

	// Needless messages
	"*forwards all":         wrong(lww("forwards all in NotifyMsg"), "NotifyMsg forwarded a message that it had"),
	"forwards all of merge": wrong(lww("forwards all in merge false"), "MergeRemoteState forwarded entries that it had"),
	"restamps":              wrong(lww("restamps"), "A write circulates"),

	// Merges that depend on the arrival
	"operations":                    wrong(counting("operations"), "not operations", "twice", "its own ID"),
	"TTL in the message":            wrong(expiring("TTL"), "a deadline instead of a TTL"),
	"no version":                    wrong(lww("no version"), "Give each entry a version"),
	"*no tombstones":                wrong(lww("no tombstones"), "as a tombstone"),
	"no tombstone for unknown keys": wrong(lww("no tombstone for unknown keys"), "reverse order", "even for an unknown key", "Break ties"),
	"brief tombstones":              wrong(lww("brief tombstones"), "as a tombstone", `again, 30\.\d+s after`),
	"same value is not new":         wrong(lww("same value is not new", "skips idle writes", "no deletes"), "had overtaken", "even if the value is the same"),
	"*no tie-break":                 wrong(lww("no tie-break"), "break the tie", "the writes: "),
	"echo changes the data":         wrong(lww("takes echo for conflict"), "when it came back"),
	"message after state":           wrong(lww("adds a message to the state"), "in one, in the other or in both"),

	// Push/pulls
	"state omits tombstones":    wrong(lww("omits tombstones"), "LocalState must return all entries", "Include tombstones"),
	"state has only own writes": wrong(lww("omits others' writes"), "LocalState must return all entries"),
	"*merges only joins":        wrong(lww("merges only joins"), "join = false", "whatever join is"),
	"replaces the state":        wrong(lww("replaces at join"), "join = true", "never replace"),
	"merge adds":                wrong(counting("merge adds"), "state that arrived twice"),
	"reused buffer":             wrong(lww("reuses buffer"), "a new slice in each call"),

	// Membership
	"only some hide entries":   wrong(counting("owned", "only some hide"), "differ after one has left", ifHidden),
	"deletes in NotifyLeave":   wrong(counting("deletes in NotifyLeave"), "Do not delete them in NotifyLeave", ifHidden),
	"misses a quick restart":   wrong(counting("owned", "ignores NotifyUpdate"), "quick restart", "higher versions"),
	"*restart reuses numbers":  wrong(counting("name as ID"), "its own ID", "before its restart"),
	"restart counts from zero": wrong(counting("name as ID", "counts from zero"), "its own ID"),
	"restart reuses tags":      wrong(counting("set", "name as ID"), "its own ID", "before its restart"),
	"never takes a peer back":  wrong(counting("owned", "never takes back"), "differ after an outage", ifHidden),
	"state omits hidden":       wrong(counting("owned", "omits hidden"), "hidden at the moment", "was cut off while new", "If only their owner", ifHidden),

	// Programs that do not go on
	"*panic": wrong(wrapped(lww(), func(r *memberlisttest.Replica) {
		r.Write = func(*rand.Rand) error { panic("boom") }
	}), "The program panicked", "Write on node.: `boom`", "programs_test.go"),
	"*blocked call": wrong(wrapped(lww(), func(r *memberlisttest.Replica) {
		r.Write = func(*rand.Rand) error { return <-make(chan error) }
	}), "has not returned", "the call: Write on", "programs_test.go"),
	"*events are not read": wrong(with(func(c *memberlist.Config) {
		c.Events = &memberlist.ChannelEventDelegate{Ch: make(chan memberlist.NodeEvent)}
	}, lww()), "has not returned", "the call: start on", "ChannelEventDelegate"),
	"*blocked cleanup": wrong(func(t *testing.T, c *memberlist.Config) memberlisttest.Replica {
		t.Cleanup(func() { <-make(chan int) })
		return lww()(t, c)
	}, "has not returned", "the call: a cleanup on"),
	"*start fails": wrong(func(t *testing.T, _ *memberlist.Config) memberlisttest.Replica {
		t.Fatal("no database")
		return memberlisttest.Replica{}
	}, "no database"),
	"*Read fails its test": wrong(func(t *testing.T, c *memberlist.Config) memberlisttest.Replica {
		return wrapped(lww(), func(r *memberlisttest.Replica) {
			r.Read = func() string { t.Fatal("status 500"); return "" }
		})(t, c)
	}, "status 500"),
}

// standstills stop virtual time, so their tests wait in real time.
var standstills = map[string]program{
	"deadlock":           wrong(lww("deadlock"), "waits for a mutex", `store\)\.read at .*store_test.go`),
	"sleep under a lock": wrong(lww("slow"), "waits for a mutex", `(?s)\[sleep \(durable\)\] is in\n[^\n]*NotifyMsg`),
	"real socket":        wrong(listening(lww()), "waits for a real socket", "created by .*listening"),
	"endless loop": wrong(wrapped(lww(), func(r *memberlisttest.Replica) {
		r.Write = func(*rand.Rand) error {
			for begun := time.Now(); time.Since(begun) < time.Second; {
				os.Getpid()
			}
			return nil
		}
	}), "keeps running", "programs_test.go"),
}

func useWANTimers(c *memberlist.Config) {
	wan := memberlist.DefaultWANConfig()
	wan.Name, wan.Transport, wan.Slog = c.Name, c.Transport, c.Slog
	*c = *wan
}

func secure(c *memberlist.Config) {
	c.Label, c.SecretKey, c.StrictBootstrap = "prod", []byte("0123456789abcdef"), true
	c.Logger = log.New(io.Discard, "", 0)
}

func useOtherTransport(c *memberlist.Config) {
	c.Transport = new(memberlist.MockNetwork).NewTransport(c.Name)
}

func refuseEveryOther(r *memberlisttest.Replica) {
	write := r.Write
	r.Write = func(r *rand.Rand) error {
		if r.IntN(2) == 0 {
			return nil
		}
		return write(r)
	}
}

func copyingConfig(start starter) starter {
	return func(t *testing.T, c *memberlist.Config) memberlisttest.Replica {
		own := *c
		return start(t, &own)
	}
}

// lockingFile holds a lock for the member's name until its cleanup, as an embedded
// database does. The context must be canceled by then.
func lockingFile(start starter) starter {
	return func(t *testing.T, c *memberlist.Config) memberlisttest.Replica {
		lock := filepath.Join(os.Getenv(dirEnv), c.Name)
		if err := os.Mkdir(lock, 0o700); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			<-t.Context().Done()
			if err := os.Remove(lock); err != nil {
				t.Error(err)
			}
		})
		return start(t, c)
	}
}

// checkingClock fails if the clock goes back, as the times in a program's files would.
func checkingClock(start starter) starter {
	var latest time.Time
	return func(t *testing.T, c *memberlist.Config) memberlisttest.Replica {
		if time.Now().Before(latest) {
			t.Errorf("the clock has gone back from %v to %v", latest, time.Now())
		}
		latest = time.Now()
		return start(t, c)
	}
}

// sharingData lets all members use the first one's data.
func sharingData(start starter) starter {
	var first memberlisttest.Replica
	var once sync.Once
	return wrapped(start, func(r *memberlisttest.Replica) {
		once.Do(func() { first = *r })
		r.Write, r.Read = first.Write, first.Read
	})
}

func listening(start starter) starter {
	return func(t *testing.T, c *memberlist.Config) memberlisttest.Replica {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		go l.Accept()
		return start(t, c)
	}
}

// recordingFirst returns a correct program that records the first random number of its
// first write. It skips all situations after that.
func recordingFirst(first *uint64) starter {
	return func(t *testing.T, c *memberlist.Config) memberlisttest.Replica {
		if *first != 0 {
			t.SkipNow()
		}
		return wrapped(lww(), func(r *memberlisttest.Replica) {
			write := r.Write
			r.Write = func(r *rand.Rand) error {
				if *first == 0 {
					*first = r.Uint64()
				}
				return write(r)
			}
		})(t, c)
	}
}
