package cluster

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/field"
	"github.com/memberlist/memberlist/internal/cluster/kv"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// The node owns all keys, and must answer a recorded client as the recorded owner did.
func TestRecordedKVRequests(t *testing.T) {
	t.Parallel()
	open := func(n *Node) {
		OpenKV[string](n, "sessions", KVOptions{AllowSplitBrain: true})
		OpenCounters(n, "quotas", KVOptions{AllowSplitBrain: true})
	}
	withRecordedMemberAnd(t, open, func(t *testing.T, old *recordedMember, _ *Node) {
		for _, call := range []string{"get", "create", "touch", "put", "delete", "add", "add beyond the limit"} {
			answer := "answer to KV: " + call
			got, want := old.kvResponse(old.firstOfKind(old.send("KV: "+call), answer)), old.kvResponse(old.message(answer))
			isSameState := got.Value == want.Value && got.Exists() == want.Exists() && (got.TTL-want.TTL).Abs() < time.Second
			if got.Status != want.Status || !isSameState {
				t.Errorf("%s: the response is %+v, want %+v", call, got, want)
			}
		}
	})
}

// kvResponse decodes the response to a request with one call of a KV.
func (r *recordedMember) kvResponse(response []byte) kv.Response {
	r.t.Helper()
	body := field.NewReader(response[recordedIDEnd:])
	status := body.Byte()
	value, isAdmitted := bytes.CutPrefix(body.Bytes(field.NoLimit), []byte{1})
	if status != 0 || !isAdmitted {
		r.t.Fatalf("the request has not run: %q", response)
	}
	responses, err := kv.DecodeResponses(value, 1)
	r.check(err)
	return responses[0]
}

// testdata/voters-ee44d52f has the data directories of three voters of 0.18.0. All were
// killed three times, so the clock of their quorums is 38 seconds ahead of the time.
const (
	recordedKillAt   = time.Hour + 63*time.Second + 2*time.Millisecond // after the start of a bubble
	recordedEpoch    = 946688491002001                                 // the last one of the shards "leader"
	recordedRevision = 946688500500504                                 // the highest one in the KVs
)

// Each confirmed write is there after the restart, and later writes win.
func TestRecordedVoters(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, restartAt := range map[string]time.Duration{
		"at once":               recordedKillAt,
		"wall clocks went back": 0,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.CopyFS(dir, os.DirFS("testdata/voters-ee44d52f")); err != nil {
				t.Fatal(err)
			}
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(restartAt)
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
				defer cancel()
				voters := startRecordedVoters(ctx, t, dir)
				voters.checkSessions(ctx, t)
				voters.checkQuotas(ctx, t)
				voters.checkLeader(ctx, t)
			})
		})
	}
}

// recordedVoters has what the last of the restarted voters has opened.
type recordedVoters struct {
	sessions *KV[string]
	quotas   *Counters
	terms    *Map[string]
	epochs   chan uint64 // of the shard "leader", on any voter
}

func startRecordedVoters(ctx context.Context, t *testing.T, dir string) (v recordedVoters) {
	net, names := testbed.Network(t), []string{"n0", "n1", "n2"}
	seeds := fixedSeeds(net.Addr("n0"), net.Addr("n1"), net.Addr("n2"))
	epochs := make(chan uint64)
	var starting sync.WaitGroup
	defer starting.Wait()
	for _, name := range names {
		n := New(net.Config(name), Options{Dir: filepath.Join(dir, name), Seeds: seeds})
		t.Cleanup(func() { n.Close() })
		opts := KVOptions{Voters: names}
		v = recordedVoters{OpenKV[string](n, "sessions", opts), OpenCounters(n, "quotas", opts), OpenMap[string](n, "terms"), epochs}
		go OpenShards(n, "leader", 1, WithQuorum(names, time.Second)).Run(ctx, func(ctx context.Context, s Shard) {
			select {
			case epochs <- s.Epoch:
			case <-ctx.Done():
			}
			<-ctx.Done()
		})
		starting.Go(func() {
			if err := n.Start(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	return v
}

func (v recordedVoters) checkSessions(ctx context.Context, t *testing.T) {
	for key, want := range map[string]Item[string]{
		"ann":   {"paid", recordedRevision, 0},
		"eve":   {"guest", recordedRevision, 24 * time.Hour},
		"large": {strings.Repeat("x", 1500), 946688420000503, 0},
	} {
		got, err := v.sessions.Get(ctx, key)
		if err != nil || got.Value != want.Value || got.Revision != want.Revision || got.TTL.Round(time.Hour) != want.TTL {
			t.Errorf("%s has %.20q with revision %d and TTL %v: %v", key, got.Value, got.Revision, got.TTL, err)
		}
	}
	for _, key := range []string{"bob", "expired"} { // bob was deleted
		if got, err := v.sessions.Get(ctx, key); !errors.Is(err, ErrNotFound) {
			t.Errorf("%s has %+v, %v", key, got, err)
		}
	}
	if got, err := v.sessions.CompareAndSwap(ctx, "ann", recordedRevision, "shipped"); err != nil || got.Revision <= recordedRevision {
		t.Errorf("CompareAndSwap returns %+v, %v", got, err)
	}
	if got, err := v.sessions.Create(ctx, "bob", "cart", 0); err != nil || got.Revision <= recordedRevision {
		t.Errorf("Create of a deleted key returns %+v, %v", got, err)
	}
}

func (v recordedVoters) checkQuotas(ctx context.Context, t *testing.T) {
	for key, recorded := range map[string]int64{"ann": 42, "bob": -7} {
		if got, err := v.quotas.Add(ctx, key, 1, 0); err != nil || got.Value != recorded+1 {
			t.Errorf("%s counts %d after %d: %v", key, got.Value, recorded, err)
		}
	}
}

func (v recordedVoters) checkLeader(ctx context.Context, t *testing.T) {
	select {
	case epoch := <-v.epochs:
		if epoch <= recordedEpoch {
			t.Errorf("the epoch %d follows %d", epoch, uint64(recordedEpoch))
		}
	case <-ctx.Done():
		t.Error("the shard does not start")
	}
	if got, _ := v.terms.Get("leader"); got != "recorded" {
		t.Errorf("the shard's state is %q", got)
	}
}
