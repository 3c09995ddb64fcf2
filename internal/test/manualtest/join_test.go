package manualtest

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// startJoining starts a program that was written for Join, and has followed the
// advice. Its metadata is its name, and its seeds are a and b.
func startJoining(b *testbed.Bed, name string, state *blobMember) (*memberlist.Memberlist, error) {
	list := b.Create(b.LANConfig(name), func(c *memberlist.Config) { c.Label, c.Delegate = "shop", state })
	list.LocalNode().Meta = []byte(name)
	return list, join(list, []string{b.Addr("a"), b.Addr("b")})
}

func TestAdviceOnJoinKeepsItsResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, names := testbed.New(t), []string{"a", "b", "c"}
		for i, name := range names {
			state := new(blobMember)
			if name == "a" {
				state.blob = []byte{1}
			}
			list, err := startJoining(b, name, state)
			if got := testbed.Listed(list); err != nil || !slices.Equal(got, names[:i+1]) {
				t.Errorf("on the next line, %s lists %v, and has the error %v", name, got, err)
			}
			if versionOf(state.LocalState(false)) != 1 {
				t.Errorf("on the next line, %s lacks the state", name)
			}
			wantMetadata(t, list)
			time.Sleep(30 * time.Second)
		}
		for _, list := range b.Nodes {
			wantMetadata(t, list)
		}
	})
}

// The hosts boot before their network. Join then reaches only the seeds themselves,
// and fails on the other member.
func TestAdviceOnJoinHealsSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := testbed.New(t)
		b.Partition([]string{"a"}, []string{"b"}, []string{"c"})
		states := map[string]*blobMember{"a": {blob: []byte{1}}, "b": {}, "c": {}}
		for _, name := range []string{"a", "b", "c"} {
			if list, _ := startJoining(b, name, states[name]); list.NumMembers() != 1 {
				t.Fatalf("the cluster is not split: %s lists %v", name, testbed.Listed(list))
			}
		}
		time.Sleep(time.Minute)
		b.Heal()
		b.WantComplete(time.Minute)
		time.Sleep(time.Minute)
		for name, list := range b.Nodes {
			wantMetadata(t, list)
			if versionOf(states[name].LocalState(false)) != 1 {
				t.Errorf("%s lacks the state", name)
			}
		}
	})
}

func wantMetadata(t *testing.T, list *memberlist.Memberlist) {
	t.Helper()
	for _, member := range list.Members() {
		if string(member.Meta) != member.Name {
			t.Errorf("%s lists %s with the metadata %q", list.LocalNode().Name, member.Name, member.Meta)
		}
	}
}
