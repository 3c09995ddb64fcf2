package swim

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// tcpMachine is a machine whose packets go over TCP, and never leave the
// transport's queue. Its stream pings are disabled.
type tcpMachine struct {
	*testMachine
	silent         []string       // the members that answer no stream
	packets, dials map[string]int // by member; packets does not count probes
}

func newTCPMachine(t *testing.T, members ...string) *tcpMachine {
	m := newTestMachine(t, func(p *Params) { p.DisableStreamPings = true })
	m.SetPacketsOverTCP(true)
	m.addMembers(members...)
	return &tcpMachine{testMachine: m, packets: map[string]int{}, dials: map[string]int{}}
}

// carryOut counts an output, and answers its stream pings.
func (m *tcpMachine) carryOut(out *Output) {
	for _, p := range slices.Concat(out.Packets, out.Gossip) {
		if a := m.asks.probe; a == nil || !slices.Equal(p.Body, m.encodePing(a.seq, p.To.Name)) {
			m.packets[p.To.Name]++
		}
	}
	for _, p := range out.StreamPings {
		m.dials[p.Name]++
		if !slices.Contains(m.silent, p.Name) {
			m.StreamAccepted(m.now, p.Seq)
			m.StreamPingDone(m.now, p.Seq, Answered)
		}
	}
}

func (m *tcpMachine) suspect(name string, incarnation uint32) {
	m.Suspect(m.now, &wire.Suspect{Incarnation: incarnation, Node: name, From: "c"})
}

func (m *tcpMachine) getsBroadcasts(name string) bool {
	r := m.Receivers(m.now, 4)
	return slices.ContainsFunc(slices.Concat(r.Ring, r.Members), func(to Target) bool { return to.Name == name })
}

func TestBlockedQueueFailsOnlySilentMembers(t *testing.T) {
	m := newTCPMachine(t, "b", "c", "d", "e", "f")
	m.silent = []string{"e", "f"}
	m.run(20*time.Second, m.carryOut)
	for name, want := range map[string]string{"b": "alive", "c": "alive", "d": "alive", "e": "dead", "f": "dead"} {
		if got := m.state(name); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}

func TestSuspicionOverTCPNeedsAWitness(t *testing.T) {
	for _, isolated := range []bool{false, true} {
		m := newTCPMachine(t, "b", "c", "d")
		m.nextProbe()
		target, want := m.asks.probe.target.Name, "suspect"
		m.silent = []string{target}
		if isolated {
			m.silent, want = []string{"b", "c", "d"}, "alive"
		}
		m.run(1500*time.Millisecond, m.carryOut)
		if got := m.state(target); got != want {
			t.Errorf("isolated %v: the probed member is %s, want %s", isolated, got, want)
		}
	}
}

func TestSilentSuspectGetsOnlyProbesOverTCP(t *testing.T) {
	m := newTCPMachine(t, "b", "c", "d")
	m.run(5*time.Second, m.carryOut)
	clear(m.packets)
	m.silent = []string{"b"}
	m.suspect("b", 1)
	if m.getsBroadcasts("b") {
		t.Error("the suspect gets user broadcasts")
	}
	request := wire.IndirectPing{SeqNo: 1, Target: addrOf(2).Addr().AsSlice(), Port: 7946, Node: "b"}
	m.IndirectPing(m.now, Arrival{Addr: addrOf(3), Authenticated: true}, &request)
	m.run(10*time.Second, m.carryOut)
	m.Alive(m.now, aliveOf("b", 2, 1)) // outdated
	clear(m.dials)
	m.run(10*time.Minute, m.carryOut)
	if m.packets["b"] > 0 || m.dials["b"] == 0 {
		t.Errorf("b got %d packets, and %d stream pings after its failure, want only stream pings", m.packets["b"], m.dials["b"])
	}
}

func TestReachableSuspectGetsPacketsOverTCP(t *testing.T) {
	m := newTCPMachine(t, "b", "c", "d")
	m.suspect("b", 1)
	told := false
	m.run(100*time.Millisecond, func(out *Output) {
		told = told || slices.ContainsFunc(out.Packets, func(p Packet) bool {
			return p.To.Name == "b" && p.Body != nil && wire.Type(p.Body[0]) == wire.TypeSuspect
		})
		m.carryOut(out)
	})
	if gets := m.getsBroadcasts("b"); !told || !gets {
		t.Errorf("b is told of the suspicion: %v; gets user broadcasts: %v", told, gets)
	}
}

func TestBrokenLinkOverTCPKeepsTheFullTimeout(t *testing.T) {
	m := newTCPMachine(t, "b", "c", "d", "e")
	m.silent = []string{"b"}
	m.suspect("b", 1)
	m.Alive(m.now, aliveOf("b", 2, 2))
	m.suspect("b", 2)
	m.run(10*time.Second, m.carryOut)
	if got := m.state("b"); got != "suspect" {
		t.Errorf("b is %s before any helper has pinged it", got)
	}
	m.run(15*time.Second, m.carryOut)
	if got := m.state("b"); got != "dead" {
		t.Errorf("b is %s after the longest timeout", got)
	}
}

func TestUpdateEndsWithoutReceiversOverTCP(t *testing.T) {
	m := newTCPMachine(t, "b")
	m.suspect("b", 1)
	done, ended := make(chan struct{}), false
	m.Update(m.now, []byte("new"), done)
	m.run(2*time.Second, func(out *Output) { ended = ended || slices.Contains(out.Done, done) })
	if !ended {
		t.Error("the caller still waits")
	}
}

func TestOldFalseAlarmDelaysNoDeathOverTCP(t *testing.T) {
	m := newTCPMachine(t, "b", "c", "d", "e")
	m.suspect("b", 1)
	m.Alive(m.now, aliveOf("b", 2, 2))
	m.run(alarmTime-time.Second, m.carryOut)
	m.silent = []string{"b"}
	m.suspect("b", 2)
	m.run(10*time.Second, m.carryOut)
	if got := m.state("b"); got != "dead" {
		t.Errorf("b is %s", got)
	}
}
