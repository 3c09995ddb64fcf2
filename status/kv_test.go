package status_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/core/emulation"
	"github.com/memberlist/memberlist/internal/testutil/disktest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
	"github.com/memberlist/memberlist/status"
)

// voting is a cluster with the voters a, b and c, and a client.
type voting struct {
	*memberlisttest.Network
	t      *testing.T
	nodes  map[string]*cluster.Node
	disks  map[string]*disktest.FS
	counts *cluster.Counters // of the client
}

func withVoters(t *testing.T, f func(*voting)) {
	synctest.Test(t, func(t *testing.T) {
		v := &voting{Network: testbed.Network(t), t: t, nodes: make(map[string]*cluster.Node), disks: make(map[string]*disktest.FS)}
		v.start("a", "b", "c", "client")
		time.Sleep(8 * time.Second)
		f(v)
	})
}

// start starts members with empty disks.
func (v *voting) start(names ...string) {
	var starts sync.WaitGroup
	for _, name := range names {
		conf, transport := memberlist.DefaultLANConfig(), v.Transport(name)
		conf.Name, conf.Transport, conf.LogOutput, v.disks[name] = name, transport, io.Discard, disktest.New()
		emulation.SetComputer(transport, emulation.Computer{Files: v.disks[name]})
		node := cluster.New(conf, cluster.Options{Seeds: discover.Static(v.Addr("a"), v.Addr("b")), Dir: "/data"})
		v.t.Cleanup(func() { node.Close() })
		v.nodes[name], v.counts = node, cluster.OpenCounters(node, "counts", cluster.KVOptions{Voters: []string{"a", "b", "c"}})
		starts.Go(func() {
			if err := node.Start(v.t.Context()); err != nil {
				v.t.Error(err)
			}
		})
	}
	starts.Wait()
}

// want checks the client's JSON: the states of the voters, and which may be restarted.
func (v *voting) want(states, restartable string) {
	v.t.Helper()
	var page struct {
		Shards []any
		KVs    []struct {
			MayRestart bool `json:"may_restart"`
			Voters     []struct {
				Name, State, Reason string
				MayRestart          bool `json:"may_restart"`
			}
		}
	}
	body := get(status.Handler(v.nodes["client"].Memberlist()), "/json", "").Body.Bytes()
	if err := json.Unmarshal(body, &page); err != nil || len(page.KVs) != 1 || len(page.Shards) > 0 {
		v.t.Fatalf("%v in %s", err, body)
	}
	gotStates, got := []string{}, ""
	for _, voter := range page.KVs[0].Voters {
		if gotStates = append(gotStates, voter.State); voter.MayRestart {
			got += voter.Name
		} else if voter.Reason == "" {
			v.t.Errorf("no reason for %s", voter.Name)
		}
	}
	if strings.Join(gotStates, ", ") != states || got != restartable || page.KVs[0].MayRestart != (got == "abc") {
		v.t.Errorf("got %+v, want the states %s, and %q to be restartable", page.KVs[0], states, restartable)
	}
}

func TestVotersDuringRestart(t *testing.T) {
	withVoters(t, func(v *voting) {
		v.want("ready, ready, ready", "abc")
		if err := v.nodes["c"].Drain(v.t.Context()); err != nil {
			v.t.Fatal(err)
		}
		v.want("ready, ready, draining", "c")
		_ = v.nodes["c"].Close()
		time.Sleep(time.Second)
		v.want("ready, ready, absent", "c")
		const table = `a      ready   no: no majority is ready without "c" (absent)`
		if got := get(status.Handler(v.nodes["a"].Memberlist()), "/", "").Body.String(); !strings.Contains(got, table) {
			v.t.Errorf("the table is\n%s", got)
		}
		v.start("c")
		time.Sleep(5 * time.Second)
		v.want("ready, ready, ready", "abc")
	})
}

// The list of members shows none of these faults yet.
func TestRestartNeedsFreshEvidence(t *testing.T) {
	withVoters(t, func(v *voting) {
		v.Link("a", "b").Set(memberlisttest.Conditions{Loss: 1})
		v.want("ready, ready, ready", "ab")
	})
	withVoters(t, func(v *voting) {
		v.Partition([]string{"a", "b", "client"}, []string{"c"})
		v.want("ready, ready, no answer", "c")
		v.Heal()
	})
	withVoters(t, func(v *voting) {
		v.disks["b"].Before(func(string, string) error { return errors.New("no disk") })
		defer v.disks["b"].Before(nil)
		_, _ = v.counts.Add(v.t.Context(), "key", 1, 0)
		time.Sleep(2 * time.Second)
		v.want("ready, disk failing, ready", "b")
	})
}

func TestMetricsCountCallsOfKV(t *testing.T) {
	withVoters(t, func(v *voting) {
		ctx := v.t.Context()
		v.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		for range 3 {
			_, _ = v.counts.AddUpTo(ctx, "key", 1, 2, 0)
		}
		_, _ = v.counts.Get(ctx, "other")
		_, _ = v.counts.Create(ctx, "key", 1, 0)
		_, _ = v.counts.Put(ctx, "key", 1, -1)
		v.Partition([]string{"a", "b", "c"}, []string{"client"})
		defer v.Heal()
		within := func(d time.Duration) context.Context {
			ctx, cancel := context.WithTimeout(ctx, d)
			v.t.Cleanup(cancel)
			return ctx
		}
		_ = v.counts.Delete(within(time.Second), "key")
		_, _ = v.counts.Touch(within(0), "key", time.Hour)
		metrics := get(status.Handler(v.nodes["client"].Memberlist()), "/metrics", "").Body.String()
		calls := func(operation, result string, n int) string {
			return fmt.Sprintf(`calls_total{kv="counts",operation=%q,result=%q} %d`, operation, result, n)
		}
		for _, want := range []string{
			calls("add", "ok", 2), calls("add", "limit", 1), calls("get", "not_found", 1), calls("create", "conflict", 1),
			calls("put", "error", 1), calls("delete", "uncertain", 1), calls("touch", "timeout", 1),
			`call_seconds_total{kv="counts",operation="delete"} 1`, "call_duration_seconds_count 8",
			`call_duration_seconds_bucket{le="5e-05"} 2`, `call_duration_seconds_bucket{le="0.8192"} 7`,
		} {
			if !strings.Contains(metrics, "\nmemberlist_kv_"+want+"\n") {
				v.t.Errorf("the metrics lack %s", want)
			}
		}
	})
}
