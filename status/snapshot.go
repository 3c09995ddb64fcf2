package status

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/util/text"
)

// shownEntries is the maximum number of history entries on the page. Each
// update of the page sends them, and people read only the latest.
const shownEntries = 200

// snapshot is the data of the page at one time. Durations are in microseconds.
type snapshot struct {
	Node     string         `json:"node"`
	Address  string         `json:"address"`
	Time     time.Time      `json:"time"`
	Start    time.Time      `json:"start"`
	Ready    bool           `json:"ready"`
	Health   int            `json:"health"`
	Counts   map[string]int `json:"counts"`  // of members by state
	RTT      int64          `json:"rtt"`     // median of all round-trip times
	Dropped  uint64         `json:"dropped"` // number of discarded items since the start
	Members  []member       `json:"members"`
	Problems []problem      `json:"problems"` // what keeps the node from working properly
	History  []entry        `json:"history"`  // latest first
	Samples  samples        `json:"samples"`
	Sections []sectionRows  `json:"sections,omitempty"`
	Shards   []shards       `json:"shards,omitempty"`
	KVs      []kvStore      `json:"kvs,omitempty"`
	Store    *store         `json:"store,omitempty"`
	Page     string         `json:"page,omitempty"` // probable URL of the page of a member, with HOST for its IP address

	Stats namedStats `json:"stats"`
}

// namedStats are Stats whose Members field has the names of the states as keys,
// not their numbers.
type namedStats struct {
	memberlist.Stats
	Members map[string]int
}

// problem is a memberlist.Problem.
type problem struct {
	Time     time.Time           `json:"time"`
	Text     string              `json:"text"`
	Code     string              `json:"code"`
	Severity memberlist.Severity `json:"severity"`
}

// entry is an event in the history.
type entry struct {
	Time   time.Time `json:"time"`
	Member string    `json:"member"`
	Kind   string    `json:"kind"` // a memberlist.HistoryKind
	Text   string    `json:"text"` // does not begin with the name of the member
}

// snapshot returns the current data of the page, except the fields that only the
// JSON has: Sections, Shards, Store and Page.
func (h *handler) snapshot(ctx context.Context) *snapshot {
	kvs := kvsOf(ctx, h.list) // first, because it can wait
	stats, self := h.list.Stats(), h.list.LocalNode()
	s := &snapshot{
		Node: self.Name, Address: self.Address(), Time: time.Now(), Start: stats.Start,
		Ready: stats.Ready, Health: stats.HealthScore, Counts: make(map[string]int),
		RTT: stats.RTT.Quantile(0.5).Microseconds(), Samples: h.samples.list(&stats),
		History: []entry{}, Problems: []problem{}, KVs: kvs,
	}
	for state, n := range stats.Members {
		s.Counts[state.String()] = n
	}
	s.Dropped, s.Stats = dropped(&stats), namedStats{stats, s.Counts}
	s.Members = h.members.read()
	h.examiner.examine(s.Members)
	for _, p := range h.list.Problems() {
		s.Problems = append(s.Problems, problem(p))
	}
	history := h.list.History("")
	for _, e := range slices.Backward(history[max(0, len(history)-shownEntries):]) {
		s.History = append(s.History, entry{e.Time, e.Member, e.Kind.String(), strings.TrimPrefix(e.String(), e.Member+" ")})
	}
	return s
}

// writeTable writes the members as a table for terminals.
func (s *snapshot) writeTable(w io.Writer) {
	fmt.Fprintf(w, "%s at %s: %d alive, %d suspect, %d dead, %d left\n\n", text.Printable(s.Node), s.Address,
		s.Counts["alive"], s.Counts["suspect"], s.Counts["dead"], s.Counts["left"])
	table := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tADDRESS\tSTATE\tSINCE\tRTT\tMETADATA\tCAUSE")
	for _, m := range s.Members {
		rtt := ""
		if m.RTT > 0 {
			rtt = (time.Duration(m.RTT) * time.Microsecond).String()
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", text.Printable(m.Name), m.Addr, m.State,
			m.Since.Format(time.DateTime), rtt, text.Printable(m.Meta), text.Printable(cmp.Or(m.Cause, m.unusualStatus())))
	}
	if out, in := s.Stats.Queued["user_broadcasts"], s.Stats.Queued["messages"]; out+in > 0 {
		fmt.Fprintf(table, "\nbroadcasts to send: %d, messages to handle: %d\n", out, in)
	}
	if waiting := s.Stats.Queued["outbox"]; waiting > 0 {
		fmt.Fprintf(table, "\nmessages in the Outbox: %d\n", waiting)
	}
	for _, k := range s.KVs {
		k.writeVoters(table)
	}
	for _, p := range s.Problems {
		fmt.Fprintf(table, "\n%s  %s %s: %s\n", p.Time.Format(time.DateTime), p.Severity, p.Code, text.Printable(p.Text))
	}
	_ = table.Flush() // fails only if the client is gone
}
