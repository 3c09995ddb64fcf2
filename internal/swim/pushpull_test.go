package swim

import (
	"testing"
	"time"
)

// The factors are those of hashicorp/memberlist.
func TestPushPullInterval(t *testing.T) {
	p := pushPulls{ticker: ticker{period: time.Minute}}
	for rows, want := range map[int]time.Duration{1: 1, 32: 1, 33: 2, 64: 2, 65: 3, 10_000: 10} {
		if got := p.interval(rows); got != want*time.Minute {
			t.Errorf("%d rows: %v, want %d minutes", rows, got, want)
		}
	}
}

// No packet reaches this node, but b answers its stream pings. When b lists c as
// dead, and c does not answer either, c must not wait for the longest suspicion.
func TestDeafNodeLearnsByPushPulls(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e")
	pulls, cRuns := 0, true
	answer := func(out *Output) {
		pulls += len(out.PushPulls)
		for _, p := range out.StreamPings {
			if p.Name != "c" || cRuns {
				m.StreamPingDone(m.now, p.Seq, Answered)
			}
		}
	}
	if m.run(20*time.Second, answer); pulls < 3 || pulls > 6 {
		t.Errorf("%d push/pulls in 20 s, want one every 4 s", pulls)
	}
	cRuns = false
	m.Merge(m.now, tableOf("b c+ d+").Rows)
	if m.run(2*time.Second, answer); m.state("c") != "dead" || m.state("d") == "dead" {
		t.Errorf("c is %s, and d, which answers, is %s", m.state("c"), m.state("d"))
	}
}
