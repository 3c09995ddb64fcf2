package swim

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/wire"
)

func TestCrashVerdictWaitsForItsFacts(t *testing.T) {
	const never, ms = time.Hour, time.Millisecond
	for name, test := range map[string]struct {
		refusal, witness time.Duration // when they arrive after the end of the stream
		dead             time.Duration // when the member is dead, up to one gap later
	}{
		"both at once": {ms, ms, 62 * ms},
		"late refusal": {200 * ms, ms, 200 * ms},
		"slow witness": {ms, 50 * ms, checkRoundTrips * 50 * ms},
		"no refusal":   {never, ms, never},
		"no witness":   {ms, never, never},
	} {
		t.Run(name, func(t *testing.T) {
			m := newTestMachine(t, func(p *Params) { p.Watches = WatchToDeclare })
			m.addMembers("b", "c")
			m.run(100*ms, nil)
			offer := m.watches.of(m.table.find("b")).seq
			m.Ack(m.now, &wire.Ack{SeqNo: offer, Watch: true})
			m.WatchOpened(m.now, offer)
			m.WatchEnded(m.now, offer, WatchBroken)
			check, firstWitness := m.seq-1, m.seq
			dead := never
			for age := ms; age < 2*time.Second && dead == never; age += ms {
				m.run(ms, nil)
				if age == test.refusal {
					m.StreamPingDone(m.now, check, Refused)
				}
				if age == test.witness {
					m.Ack(m.now, &wire.Ack{SeqNo: firstWitness})
				}
				if m.state("b") == "dead" {
					dead = age
				}
			}
			if dead < test.dead || dead > test.dead+8*ms {
				t.Errorf("b is dead after %v, want %v", dead, test.dead)
			}
		})
	}
}
