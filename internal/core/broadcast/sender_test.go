package broadcast

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
)

func TestOneSend(t *testing.T) {
	ring := []swim.Target{member(9)}
	for name, c := range map[string]struct {
		app    app
		option func(*Options)
		ring   []swim.Target
		slow   string
		want   string
		demand demand
	}{
		"an empty queue":                  {app: queueOf(4).get, demand: none},
		"no queue":                        {app: script(), demand: poll},
		"the successor replaces the last": {app: queueOf(4, "a").get, ring: ring, want: "9:a 1:a", demand: retransmit},
		"or itself":                       {app: queueOf(2, "a").get, ring: []swim.Target{member(1)}, want: "1:a 2:a", demand: none},
		"a suspect gets a further copy":   {app: queueOf(2, "a").get, ring: []swim.Target{member(8), member(1)}, want: "8:a 1:a 2:a", demand: none},
		"not the only transmission":       {app: queueOf(1, "a").get, ring: ring, want: "1:a", demand: none},
		"no successor":                    {app: queueOf(2, "a").get, want: "1:a 2:a", demand: none},
		"a slow successor":                {app: queueOf(2, "a").get, ring: ring, slow: "9", want: "1:a 2:a", demand: none},
		"a slow member":                   {app: queueOf(4, "a").get, slow: "1", want: "2:a", demand: retransmit},
		"more than a packet":              {app: queueOf(4, long, long).get, want: "1:L 2:L", demand: backlog},
		"a message that fits no packet":   {app: queueOf(4, long+long).get, demand: poll},
		"messages without a queue":        {app: script("a b", "", "a", "c"), want: "1:a,b 2:a", demand: more},
		"they fill a packet":              {app: script("a", long, "c"), want: "1:a 2:L", demand: backlog},
		"a queue and another source":      {app: both(script("b"), queueOf(4, "a").get), want: "1:b,a 2:a", demand: more},
		"the last shared data":            {app: queueOf(4).get, option: shared("a"), want: "1:a", demand: none},
		"a backlog of shared data":        {app: script(), option: shared(long, long, long), want: "1:L 2:L", demand: backlog},
		"shared data that do not fit":     {app: queueOf(4).get, option: shared(long + long), demand: poll},
		"shared data and application":     {app: script("a"), option: shared(long, long), want: "1:L 2:L 1:a", demand: more},
		"no large broadcasts":             {app: queueOf(4).get, option: (&largeSink{busyAt: 1}).install, demand: none},
		"large broadcasts have to wait":   {app: queueOf(4).get, option: new(largeSink).install, demand: more},
		"a short one instead of a large":  {app: queueOf(4, "a").get, option: (&largeSink{busyAt: 1}).install, want: "1:a 2:a 1:a", demand: retransmit},
	} {
		t.Run(name, func(t *testing.T) {
			if c.option == nil {
				c.option = func(*Options) {}
			}
			n := newTestNode(t, 5, c.app, c.option)
			n.ring, n.slow = c.ring, c.slow
			if n.wantSend(strings.Fields(c.want)...); n.demand != c.demand {
				t.Errorf("the demand is %d, want %d", n.demand, c.demand)
			}
		})
	}
}

// GetBroadcasts has a new message in each call.
func TestSuccessorGetsOnlyOnePacketOfAQueuedStatus(t *testing.T) {
	n := newTestNode(t, 5, fillsWhenAsked())
	n.Send() // the node meets the queue
	n.take()
	n.ring = []swim.Target{member(9)}
	n.Send()
	if sent := n.take(); len(sent) != 2 || sent[0][0] != '9' || sent[1][0] != '1' {
		t.Errorf("sent %q, want a packet for the successor and one for member 1", sent)
	}
}

func TestSharedChangesInARowShareAPacket(t *testing.T) {
	row := new(gossip.UserQueue)
	n := newTestNode(t, 5, queueOf(4).get, func(o *Options) { o.Shared = row })
	n.wantSend()
	for _, change := range []string{"a", "b"} {
		row.Put([]byte(change))
		n.WakeShared()
		if n.run(ms/2, false) > 0 {
			t.Fatalf("%s is sent at once", change)
		}
	}
	if packets := n.run(ms, false); packets != 1 {
		t.Errorf("%d packets after 2 ms", packets)
	}
}

func TestApplicationIsNotAskedWithoutReceivers(t *testing.T) {
	q := queueOf(4, "a")
	n := newTestNode(t, 0, q.get)
	if n.Send() || len(q.asked) > 0 || n.demand != poll {
		t.Errorf("%d calls, and the demand is %d", len(q.asked), n.demand)
	}
}

func TestNothingIsDueWithoutGossip(t *testing.T) {
	for _, disable := range []func(*Options){func(o *Options) { o.GossipInterval = 0 }, func(o *Options) { o.GossipNodes = 0 }} {
		n := newTestNode(t, 5, always("a"), disable)
		if n.Wake(); n.run(10*interval, false) > 0 {
			t.Error("there are sends")
		}
	}
}

func TestWhatASendAsksOfAQueue(t *testing.T) {
	for name, c := range map[string]struct {
		others, transmissions int
		hurries               bool
		want                  []Preference
	}{
		"usually":          {5, 4, false, []Preference{PreferNew, PreferLatest}},
		"few members":      {2, 4, false, []Preference{0, PreferLatest}},
		"in a hurry":       {2, 4, true, []Preference{PreferNew, PreferNew | PreferLatest}},
		"one transmission": {5, 1, false, []Preference{0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			q := queueOf(c.transmissions, long, long)
			n := newTestNode(t, c.others, q.get)
			if c.hurries {
				n.hurriesUntil = n.now.Add(interval)
			}
			if n.Send(); !slices.Equal(q.asked[:2], c.want) {
				t.Errorf("the preferences are %v, want %v", q.asked, c.want)
			}
		})
	}
}

func TestSpareTransmissions(t *testing.T) {
	for name, c := range map[string]struct {
		results []string
		spare   int
		want    string
		next    string // the next send
	}{
		"they are left out":                  {[]string{"a", "a", "a", "a"}, 2, "1:a 2:a", ""},
		"but not more of them":               {[]string{"a", "a", "a", "a"}, 1, "1:a 2:a", "1:a"},
		"nor those that a member has missed": {[]string{"a b", "a c", "a b c"}, 3, "1:a,b 2:a,c 1:b,c", ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t, 5, script(c.results...))
			n.spare = c.spare
			n.wantSend(strings.Fields(c.want)...)
			n.wantSend(strings.Fields(c.next)...)
		})
	}
}

func TestLargeBroadcastsOfASendAreLimited(t *testing.T) {
	for busyAt, want := range map[int]int{3: 3, 1000: largePerSend} {
		sink := &largeSink{busyAt: busyAt}
		n := newTestNode(t, 1, always(long+long), sink.install)
		if n.wantSend(); sink.taken != want || n.demand != more {
			t.Errorf("%d broadcasts are taken, want %d; the demand is %d", sink.taken, want, n.demand)
		}
	}
}

// The application ignores the limit, so each call brings a large broadcast.
func TestLargeBroadcastsArePaced(t *testing.T) {
	sink := &largeSink{busyAt: 1 << 20}
	n := newTestNode(t, 1, func(int, int) [][]byte { return [][]byte{[]byte(long + long)} }, sink.install)
	n.Wake()
	if n.run(time.Second, false); sink.taken > 1000 {
		t.Errorf("%d broadcasts in a second", sink.taken)
	}
}

func TestQueueMistakesAreLoggedOnce(t *testing.T) {
	const few, tooLong = "too few times", "does not fit"
	for name, c := range map[string]struct {
		report Report
		large  Large
		want   string
	}{
		"an empty queue":          {Report{}, nil, ""},
		"no RetransmitMult":       {Report{Returned: 1, NumNodes: 7}, nil, few},
		"no NumNodes":             {Report{Remaining: 1, RetransmitMult: 4}, nil, few},
		"no NumNodes, but enough": {Report{Returned: 1, RetransmitMult: 2, Transmissions: 2}, nil, ""},
		"low settings":            {Report{Returned: 1, RetransmitMult: 4, NumNodes: 1, Transmissions: 1}, nil, ""},
		"too long":                {Report{LongestUnsent: 2000}, nil, tooLong},
		"too long with a header":  {Report{LongestUnsent: 1000, Overhead: 500}, nil, tooLong},
		"too long for this call":  {Report{LongestUnsent: 1000}, nil, ""},
		"a large broadcast":       {Report{LongestUnsent: 2000}, new(largeSink), ""},
	} {
		n := newTestNode(t, 6, nil, func(o *Options) { o.Large = c.large })
		n.app.checker.check(&c.report)
		n.app.checker.check(&c.report)
		if got := n.log.String(); !strings.Contains(got, c.want) || strings.Count(got, "\n") != min(1, len(c.want)) {
			t.Errorf("%s: the log is %q, want %q", name, got, c.want)
		}
	}
}
