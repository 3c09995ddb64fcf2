package main

// These tests check that the data of the page misleads nobody.

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestLostColorIsExplained(t *testing.T) {
	const (
		alone     = "unplug 2; kill 2; restart 2; 1s; "
		byTime    = "node1's blue loses to node2's green, because the later write wins"
		byDefault = "node2's green loses to the older blue: node2 had started alone, so its write was only a default for a cluster without a color"
		ended     = "green is lost: only node2 still had it, and the demo stores nothing on disk"
	)
	for _, test := range []struct{ name, steps, color, want string }{
		{"later write", "partition 2; write 1 blue; 1s; write 2 green; 1s; heal", "green", byTime},
		{"paused writer", "unplug 1; write 1 blue; pause 1; heal; 1s; write 2 green; 1s; continue 1", "green", byTime},
		{"default", "write 1 blue; 1s; " + alone + "write 2 green; 1s; heal", "blue", byDefault},
		{"two defaults", "kill 1; kill 3; partition 2; kill 2; restart 1; restart 2; 1s; write 1 blue; 1s; write 2 green; heal", "blue", byDefault},
		{"killed writer", "write 1 blue; 1s; unplug 2; write 2 green; kill 2", "blue", ended},
		{"writer has left", "write 1 blue; 1s; unplug 2; write 2 green; leave 2; 10s", "blue", ended},
		{"overwritten", "write 1 blue; 1s; partition 2; write 2 green; 1s; heal", "green", ""},
		{"same color", "partition 2; write 1 blue; 1s; write 2 blue; 1s; heal", "blue", ""},
		{"others have it", "write 2 green; 1s; kill 2", "green", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			visit(t, 3, func(t *testing.T, v visitor) {
				v.do(test.steps + "; 3s")
				data := v.view()
				if got := strings.Join(data.Losses, "; "); got != test.want || data.Nodes[0].Color != test.color {
					t.Errorf("node1 is %s and the page says %q, want %s and %q", data.Nodes[0].Color, got, test.color, test.want)
				}
				wantLines(t, v.log(), "^"+test.want+"$")
				v.do("add")
				if got := v.view().Losses; len(got) > 0 {
					t.Errorf("after the next command, the page still says %q", got)
				}
			})
		})
	}
}

// awaitAgreement looks at the page until all nodes agree. Meanwhile the running
// nodes must look alive, and the others must not.
func (v visitor) awaitAgreement() {
	v.t.Helper()
	for range 10_000 {
		data := v.view()
		for _, n := range data.Nodes {
			if (n.Opinion == "alive") != (n.Status == running) {
				v.t.Fatalf("%s, and the page shows it as %q", n.Sentence, n.Opinion)
			}
			if data.Summary == allAgree && n.Status == running && n.Color != data.Nodes[0].Color {
				v.t.Fatalf("all agree, but node1 is %q and %s is %q", data.Nodes[0].Color, n.Name, n.Color)
			}
		}
		if data.Summary == allAgree {
			if slices.ContainsFunc(data.Shards[:], func(names []string) bool { return len(names) > 1 }) {
				v.t.Fatalf("all agree, but the shards run on %v", data.Shards)
			}
			return
		}
		time.Sleep(2 * time.Millisecond)
	}
	v.t.Fatalf("the page says %q", v.view().Summary)
}

func TestHeal(t *testing.T) {
	for _, test := range []struct {
		size  int
		steps string
	}{
		{2, "unplug 2; 30s"},
		{4, "unplug 2; kill 4; 3s"}, // node2 has missed the kill
		{4, "partition 2 4; 15s"},
		{16, "partition 2 4 6 8 10 12 14 16; 12s"},
	} {
		t.Run(test.steps, func(t *testing.T) {
			if test.size == 16 {
				longtest.Require(t)
			}
			visit(t, test.size, func(t *testing.T, v visitor) {
				v.do(test.steps + "; write 1 blue; 1s; write 2 green; 1s; heal")
				v.awaitAgreement()
			})
		})
	}
}

func TestNoAgreementBesideTwoColors(t *testing.T) {
	visit(t, 3, func(t *testing.T, v visitor) {
		v.do("write 1 blue")
		v.awaitAgreement()
		v.do("pause 3; 10s; write 1 green; 1s")
		v.want("alive,alive,dead", "A paused node has another color.")
		v.do("continue 3")
		v.awaitAgreement()
	})
}

func TestMainSideIsKilled(t *testing.T) {
	visit(t, 4, func(t *testing.T, v visitor) {
		v.do("partition 3 4; 15s")
		v.want("alive,alive,dead,dead", "Each side of the partition is on its own.")
		v.do("kill 1; kill 2; 1s")
		v.want("dead,dead,alive,alive", allAgree)
		v.do("restart 1; 1s") // it knows no other node
		v.want("alive,,alive,alive", "Each side of the partition is on its own.")
	})
}

func TestPulledCableIsNoPartition(t *testing.T) {
	visit(t, 3, func(t *testing.T, v visitor) {
		v.do("unplug 2; 30s")
		v.want("alive,dead,alive", "Without its cable, node2 is on its own.")
		v.do("unplug 3; 30s")
		v.want("alive,dead,dead", "Without cables, 2 nodes are on their own.")
		if v.view().Partitioned {
			t.Error("the page shows a partition")
		}
		v.do("heal; 1s")
		wantLines(t, v.log(), "^node2 has its cable back and node3 has its cable back$")
		if log := v.log(); strings.Contains(log, "partition") {
			t.Errorf("the events speak of a partition:\n%s", log)
		}
	})
}
