package main

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

func seededNetwork(t *testing.T) *network {
	return newNetwork(memberlisttest.WithSeed(longtest.Seed(t)))
}

// runScript runs a cluster until the script has executed the command quit, or
// for the time limit. It returns what the program prints, and the error for
// changes that some nodes have not seen. The lines in typed are typed after 10
// seconds, one each second.
func runScript(t *testing.T, size int, limit time.Duration, script string, typed ...string) (output string, err error) {
	synctest.Test(t, func(t *testing.T) {
		steps, parseErr := parseScript(script)
		if parseErr != nil {
			t.Fatal(parseErr)
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		input, printed := make(chan string), new(strings.Builder)
		for i, line := range typed {
			time.AfterFunc(time.Duration(10+i)*time.Second, func() { input <- line })
		}
		s := newApp(seededNetwork(t), newScreen(printed, false), input, steps, limit)
		defer s.cluster.close()
		if err := s.run(ctx, size); err != nil {
			t.Fatal(err)
		}
		output, err = printed.String(), s.result(ctx)
	})
	return output, err
}

// wantLines checks that each pattern matches a line of the output, in this
// order.
func wantLines(t *testing.T, output string, patterns ...string) {
	t.Helper()
	rest := output
	for _, pattern := range patterns {
		at := regexp.MustCompile("(?m)" + pattern).FindStringIndex(rest)
		if at == nil {
			t.Fatalf("no line %s at its place in:\n%s", pattern, output)
		}
		rest = rest[at[1]:]
	}
}

// A step that begins with "agreed" waits until all nodes agree about the state
// of each node, and watch each other.
func TestClusterRecovers(t *testing.T) {
	output, err := runScript(t, 5, 5*time.Minute, "agreed kill 2; agreed restart 2; agreed leave 3; agreed quit")
	if err != nil {
		t.Error(err)
	}
	wantLines(t, output, `^ .* 5 nodes agree on who is alive, after `, `^ .* all 4 running nodes have marked node2 dead, 0\.`,
		`^ .* see node2 as alive$`, `^ .* all 4 running nodes have marked node3 left, `)
}

func TestThreeFailuresTakeThreeTimes(t *testing.T) {
	output, err := runScript(t, 5, 5*time.Minute, "agreed kill 1; agreed pause 2; agreed unplug 3; agreed continue 2; agreed heal; agreed quit")
	if err != nil {
		t.Error(err)
	}
	wantLines(t, output, ` marked node1 dead, 0\.[01]\d+ s after it was killed$`,
		` marked node2 dead, ([4-9]|\d\d)\.\d+ s after it was paused$`,
		` all 2 running nodes have marked node3 dead, (0\.[5-9]|1\.[0-4])\d+ s after it lost its cable, with a HostTimeout of 1s$`, ` 4 nodes agree on who is alive, after `)
}

// Unlike the nodes of a partition, those without a cable do not reach each other.
func TestUnpluggedNodesAreAlone(t *testing.T) {
	output, _ := runScript(t, 3, time.Minute, "5s unplug 1; 5s unplug 2; 7s unplug 2; 8s unplug 3; 25s status; 26s quit")
	wantLines(t, output, ` cannot unplug node2: it is cut off$`, ` cannot unplug node3: no other node would notice$`,
		` node1, .* is cut off; node2 and node3 see it as dead$`)
}

func TestPartitionMerges(t *testing.T) {
	output, err := runScript(t, 3, 5*time.Minute, "agreed partition 3; agreed heal; agreed quit")
	if err != nil {
		t.Error(err)
	}
	wantLines(t, output, `^ .* a partition separates node3 from node1 and node2$`,
		`^ .* 3 nodes see only the nodes in their reach, after `, `^ .* the partition has ended$`, ` 3 nodes agree on who is alive, after `)
}

// The cluster has two seconds, which is less than it needs to detect that a
// node is paused.
func TestMissedChangeIsReported(t *testing.T) {
	_, err := runScript(t, 3, 2*time.Second, "10ms pause 2; 1h continue 2")
	if err == nil {
		t.Fatal("no error")
	}
	wantLines(t, err.Error(), `^node2 was paused .* ago, .*: node1 and node3 must see it as dead`,
		`^the script did not reach "1h continue 2"`)
}

func TestTypedCommands(t *testing.T) {
	output, _ := runScript(t, 3, time.Minute, "1h quit", "help", "Members", "KILL", "2")
	wantLines(t, output, `^ .* partition 1 2 +disconnect node1 and node2`,
		`^ .* node2, 127\.0\.0\.1:\d+, is running; node1 and node3 see it as alive$`,
		`^ .* kill which node\? Type 1 or 2 or 3$`, `^ .* node2 was killed$`, `^ .* running, \d+ of 60 s left$`)
}

func TestNodeHasLeft(t *testing.T) {
	output, _ := runScript(t, 3, time.Minute, "5s leave 3; 15s status; 16s kill 3; 17s quit")
	wantLines(t, output, ` node3, \S+ has left; `, ` cannot kill node3: it has left$`)
}

func TestShardsMove(t *testing.T) {
	output, err := runScript(t, 3, 5*time.Minute, "10s leave 3; 12s partition 2; 40s heal; 80s kill 1; 100s quit")
	if err != nil {
		t.Error(err)
	}
	wantLines(t, output, ` shards .* start on node3$`, ` node3 began to leave$`, ` moves? from node3 to node[12]$`,
		` shards .* run twice, on node1 and node2$`, ` the partition has ended$`, ` shards .* run only on node1$`,
		` node1 was killed$`, ` shards .* move from node1 to node2$`)
}

// A color reaches the nodes that its writer can reach, and the later one wins when
// the partition ends.
func TestColorIsShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(seededNetwork(t))
		defer c.close()
		for _, step := range []struct{ command, want string }{
			{"add", ""}, {"add", ","}, {"write 1 blue", "blue,blue"}, {"partition 2", "blue,blue"},
			{"write 2 Green", "blue,green"}, {"heal", "green,green"},
		} {
			cmd, err := parseCommand(step.command)
			if err == nil {
				_, err = c.run(cmd)
			}
			time.Sleep(time.Minute)
			var got []string
			for _, n := range c.nodes {
				got = append(got, n.value().Color)
			}
			if err != nil || strings.Join(got, ",") != step.want {
				t.Errorf("%s: the colors are %q, want %s; %v", step.command, got, step.want, err)
			}
		}
	})
}
