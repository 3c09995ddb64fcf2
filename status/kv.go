package status

// This file has the KVs of a node: their voters for the page, and their calls as metrics.

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/admin"
	"github.com/memberlist/memberlist/internal/util/text"
)

// kvStore is a KV on the page.
type kvStore struct {
	Name       string  `json:"name"`
	Voters     []voter `json:"voters"`
	MayRestart bool    `json:"may_restart"` // it has voters, and each has MayRestart
}

// voter is a voter of a KV.
type voter struct {
	Name       string `json:"name"`
	State      string `json:"state"`
	MayRestart bool   `json:"may_restart"`
	Reason     string `json:"reason,omitempty"` // why not
}

// kvsOf returns the open KVs of a node. It asks their voters.
func kvsOf(ctx context.Context, list *memberlist.Memberlist) (all []kvStore) {
	kvs, ok := list.Delegate().(admin.KVs)
	if !ok {
		return nil
	}
	for _, k := range kvs.AskVoters(ctx) {
		s := kvStore{Name: k.Name, Voters: []voter{}, MayRestart: len(k.Voters) > 0}
		for _, v := range k.Voters {
			reason := k.RestartObstacle(v.Name)
			s.Voters = append(s.Voters, voter{v.Name, v.State, reason == "", reason})
			s.MayRestart = s.MayRestart && reason == ""
		}
		all = append(all, s)
	}
	return all
}

// writeVoters writes the voters of a KV as a table for terminals.
func (s kvStore) writeVoters(table io.Writer) {
	if len(s.Voters) == 0 {
		fmt.Fprintf(table, "\nKV %q has no voters\n", s.Name)
		return
	}
	fmt.Fprintf(table, "\nKV %q\nVOTER\tSTATE\tRESTART NOW\n", s.Name)
	for _, v := range s.Voters {
		answer := "yes"
		if !v.MayRestart {
			answer = "no: " + v.Reason
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", text.Printable(v.Name), text.Printable(v.State), text.Printable(answer))
	}
}

// kvMetrics returns nothing for a node without a KV. A Metric has one histogram, which
// all KVs share.
func kvMetrics(list *memberlist.Memberlist) []Metric {
	kvs := list.Delegate().(admin.KVs).KVCalls()
	if len(kvs) == 0 {
		return nil
	}
	calls := counter("memberlist_kv_calls_total", "Number of calls of KVs that have returned on this node.", "kv", "operation", "result")
	seconds := counter("memberlist_kv_call_seconds_total", "Time that calls of KVs have taken on this node.", "kv", "operation")
	durations := new(memberlist.Histogram)
	for _, k := range kvs {
		for _, op := range k.Operations {
			for _, result := range slices.Sorted(maps.Keys(op.Results)) {
				calls = calls.plus(float64(op.Results[result]), k.Name, op.Name, result)
			}
			seconds = seconds.plus(op.Time.Seconds(), k.Name, op.Name)
			durations.Sum += op.Time
		}
		for i, n := range k.Buckets {
			durations.Buckets[i] += n
			durations.Count += n
		}
	}
	return []Metric{calls, seconds,
		{Name: "memberlist_kv_call_duration_seconds", Help: "Duration of the calls of all KVs on this node.", Type: "histogram", Histogram: durations},
	}
}
