package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// visitor uses the demo as its page does.
type visitor struct {
	t   *testing.T
	web *web

	printed *strings.Builder // all events; the page has only the latest ones
}

// visit runs a cluster in virtual time, and calls f when it has settled.
func visit(t *testing.T, size int, f func(*testing.T, visitor)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		printed := new(strings.Builder)
		s := newApp(seededNetwork(t), newScreen(io.MultiWriter(t.Output(), printed), false), nil, nil, 0)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- s.run(ctx, size) }()
		defer func() {
			cancel()
			if err := <-done; err != nil {
				t.Error(err)
			}
			s.cluster.close()
		}()
		time.Sleep(10 * time.Second)
		f(t, visitor{t, s.web, printed})
	})
}

// do runs steps such as "kill 2; 30s". Each is a command, or a time to wait.
func (v visitor) do(steps string) {
	v.t.Helper()
	for step := range strings.SplitSeq(steps, "; ") {
		if d, err := time.ParseDuration(step); err == nil {
			time.Sleep(d)
			continue
		}
		cmd, err := parseCommand(step)
		if err == nil {
			err = v.try(cmd)
		}
		if err != nil {
			v.t.Fatalf("%s: %v", step, err)
		}
	}
}

// try executes a command, which must not keep the page waiting.
func (v visitor) try(cmd command) (err error) {
	begun := time.Now()
	v.web.do(v.t.Context(), func(s *app) { err = s.execute(cmd) })
	if took := time.Since(begun); took > 250*time.Millisecond {
		v.t.Errorf("%s %v blocks the page for %v", cmd.verb, cmd.nodes, took)
	}
	return err
}

func (v visitor) view() (data clusterView) {
	v.web.do(v.t.Context(), func(s *app) { data = s.pageData() })
	return data
}

// log returns the events, one in each line.
func (v visitor) log() (text string) {
	for _, e := range v.view().Events {
		text += e.Text + "\n"
	}
	return text
}

// want checks the summary, and the opinions of all nodes, such as "alive,dead".
func (v visitor) want(opinions, summary string) {
	v.t.Helper()
	data := v.view()
	var got []string
	for _, n := range data.Nodes {
		got = append(got, n.Opinion)
	}
	if strings.Join(got, ",") != opinions || data.Summary != summary {
		v.t.Errorf("the page shows %q and %q, want %s and %q", got, data.Summary, opinions, summary)
	}
}

const allAgree = "All running nodes agree."

func TestFailedNodesStayDead(t *testing.T) {
	visit(t, 6, func(t *testing.T, v visitor) {
		v.do("kill 1; 5s; pause 2; 20s; unplug 3; 5s; leave 4; 2m")
		v.want("dead,dead,dead,,alive,alive", "Without its cable, node3 is on its own.")
		if cause := v.view().Nodes[1].Cause; cause != "process_paused" {
			t.Errorf("the cause for the paused node is %q", cause)
		}
		v.do("kill 2; 2s")
		if cause := v.view().Nodes[1].Cause; cause != "process_ended" {
			t.Errorf("after its kill, the cause for the paused node is %q", cause)
		}
	})
}

func TestCutOffNodeDoesNotDelayTheTime(t *testing.T) {
	visit(t, 5, func(t *testing.T, v visitor) {
		v.do("unplug 1; 3s; kill 2; 1m")
		if took := v.view().Took[wasKilled]; took == 0 || took > 1 {
			t.Errorf("the kill took %.2f s", took)
		}
		wantLines(t, v.log(), `^3 of 4 running nodes have marked node2 dead, `)
	})
}

// These failures are no news, or do not run their course.
func TestFailuresWithoutATime(t *testing.T) {
	for steps, action := range map[string]string{
		"unplug 1; 5s; pause 1; 30s":           wasPaused,
		"unplug 1; 5s; kill 1; 30s":            wasKilled,
		"unplug 1; 5s; heal; pause 1; 30s":     wasPaused,
		"pause 1; 20s; kill 1; 30s":            wasKilled,
		"pause 1; 1s; kill 1; 30s":             wasPaused,
		"pause 1; 500ms; partition 1; 30s":     wasPaused,
		"pause 2; pause 3; kill 1; 30s":        wasKilled,
		"unplug 1; 100ms; heal; 30s":           lostCable,
		"pause 1; kill 2; kill 3; 1s; add; 1s": wasPaused,
	} {
		t.Run(steps, func(t *testing.T) {
			visit(t, 3, func(t *testing.T, v visitor) {
				v.do(steps)
				if took, ok := v.view().Took[action]; ok {
					t.Errorf("the page says that all knew after %.2f s that a node %s", took, action)
				}
			})
		})
	}
}

func TestLeaveOfCutOffNode(t *testing.T) {
	visit(t, 3, func(t *testing.T, v visitor) {
		v.do("write 1 blue; unplug 1; 2s; leave 1; 100ms")
		if got := v.view().Nodes[0].Sentence; got != "node1 is leaving" {
			t.Errorf("the page says: %s", got)
		}
		v.do("20s")
		v.want("dead,alive,alive", allAgree)
		if log := v.log(); strings.Contains(log, "marked node1 left") || !strings.Contains(log, "\nnode1 left") {
			t.Errorf("node1 has left, but no other node can know that:\n%s", log)
		}
	})
}

func TestLeaveBesidePausedNode(t *testing.T) {
	visit(t, 2, func(t *testing.T, v visitor) {
		v.do("pause 2; leave 1; 20s")
		if log := v.log(); strings.Contains(log, "marked node1") {
			t.Errorf("the paused node has marked nothing:\n%s", log)
		}
		v.do("continue 2; 30s; restart 1; 10s")
		v.want("alive,alive", allAgree)
	})
}

// A node starts while it can reach no other one.
func TestLateJoin(t *testing.T) {
	for _, steps := range []string{
		"kill 2; 1m; pause 1; restart 2; 1m; continue 1; add",
		"kill 2; pause 1; add; 1m; continue 1; 10s; restart 2",
		"unplug 1; kill 2; add; 1m; heal; 15s; restart 2",
	} {
		t.Run(steps, func(t *testing.T) {
			visit(t, 2, func(t *testing.T, v visitor) {
				v.do(steps + "; 20s")
				v.want("alive,alive,alive", allAgree)
			})
		})
	}
}

func TestAddBesidePausedNode(t *testing.T) {
	visit(t, 1, func(t *testing.T, v visitor) {
		v.do("write 1 blue; pause 1; add; 1m; continue 1; 10s")
		v.want("alive,alive", allAgree)
		if color := v.view().Nodes[1].Color; color != "blue" {
			t.Errorf("the new node has the color %q", color)
		}
	})
}

func TestAllNodesAreKilled(t *testing.T) {
	visit(t, 2, func(t *testing.T, v visitor) {
		v.do("kill 1; 5s")
		v.want("dead,alive", "Only node2 is running.")
		v.do("kill 2; 5s")
		v.want(",", "No node is running.")
		wantLines(t, v.log(), `^node2 was killed\nno node is running$`)
		v.do("restart 2; 30s")
		for shard, names := range v.view().Shards {
			if len(names) != 1 {
				t.Errorf("after the restart, shard %d runs on %v", shard, names)
			}
		}
	})
}

// A visitor presses any buttons. When the network is whole and no node is paused,
// the page must show each node as it is. If the latest color is gone, an event must
// say why.
func TestRandomVisit(t *testing.T) {
	longtest.Require(t)
	visit(t, 4, func(t *testing.T, v visitor) {
		random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
		latest := "" // the color that was written last
		for range 30 {
			data := v.view()
			i := random.IntN(len(data.Nodes))
			choices := []string{"add", "heal", fmt.Sprint("partition ", i+1)}
			for _, verb := range data.Nodes[i].Commands {
				choices = append(choices, fmt.Sprint(verb, " ", i+1), fmt.Sprint(verb, " ", i+1))
			}
			choice := choices[random.IntN(len(choices))]
			if strings.HasPrefix(choice, "write") {
				latest = palette[(slices.Index(palette, latest)+1)%len(palette)]
				choice += " " + latest
			}
			cmd, _ := parseCommand(choice)
			v.try(cmd) // some are refused, such as a heal without a partition
			time.Sleep(time.Duration(random.ExpFloat64() * float64(3*time.Second)))
		}
		v.try(command{verb: "heal"})
		for i := range v.view().Nodes {
			v.try(command{verb: "continue", nodes: []int{i + 1}})
		}
		v.do("add; add; 90s")
		data := v.view()
		for _, n := range data.Nodes {
			if (n.Opinion == "alive") != (n.Status == running) || n.Status == leaving {
				t.Errorf("%s, and the page shows it as %q", n.Sentence, n.Opinion)
			}
		}
		if data.Summary != allAgree || slices.ContainsFunc(data.Shards[:], func(names []string) bool { return len(names) != 1 }) {
			t.Errorf("the page says %q, and the shards run on %v", data.Summary, data.Shards)
		}
		if color := data.Nodes[len(data.Nodes)-1].Color; color != latest {
			v.web.do(t.Context(), func(*app) {
				_, since, _ := strings.CutLast(v.printed.String(), " wrote ")
				if !strings.Contains(since, latest+" loses to ") && !strings.Contains(since, latest+" is lost") {
					t.Errorf("the nodes have the color %q, and nothing says why %s is gone", color, latest)
				}
			})
		}
	})
}
