package main

import (
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
)

// addMember starts a second member of a shop, with a data directory.
func (s *shop) addMember(t *testing.T, name string) *cluster.Node {
	conf := localConfig(name)
	conf.Label = t.Name()
	node := cluster.New(conf, cluster.Options{Seeds: discover.Static(s.addr), MinMembers: 2, Dir: t.TempDir()})
	t.Cleanup(func() { node.Close() })
	if err := node.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return node
}

func TestRemove(t *testing.T) {
	s := startShop(t)
	const name = "-it's b"
	b := s.addMember(t, name)
	if out := s.run(t, "remove", "--", name); !strings.Contains(out, `error: "-it's b" is alive`) {
		t.Errorf("a living member: %s", out)
	}
	if err := b.Memberlist().Shutdown(); err != nil {
		t.Fatal(err)
	}
	for begun := time.Now(); s.node.Memberlist().NumMembers() > 1; time.Sleep(10 * time.Millisecond) {
		if time.Since(begun) > time.Minute {
			t.Fatal("the member does not fail")
		}
	}
	if out := s.run(t, "remove", "--", name, "a"); strings.Contains(out, "removed "+name) || !strings.Contains(out, `"a" is alive`) {
		t.Errorf("a failed and a living member: %s", out)
	}
	out := s.run(t, "remove", "--", name, "typo")
	if !strings.HasPrefix(out, "removed "+name+"\nerror: unknown member \"typo\"") {
		t.Errorf("a failed member and an unknown name: %s", out)
	}
	for _, row := range s.node.Memberlist().MemberTable() {
		if row.Node.Name == name && row.Node.State != memberlist.StateLeft {
			t.Errorf("the member still has the state %v", row.Node.State)
		}
	}
	if text := s.node.Memberlist().Explain(name); !strings.HasPrefix(text, name+" was removed") {
		t.Errorf("the node explains: %s", text)
	}
	if out := s.run(t, "explain", "--", name); !strings.HasPrefix(out, name+" has left, or was removed") {
		t.Errorf("explain: %s", out)
	}
}
