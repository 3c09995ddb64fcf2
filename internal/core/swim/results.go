package swim

import (
	"fmt"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// due is called when a timer is due. It lists the owners of all timers.
func (m *Machine) due(owner any) {
	switch t := owner.(type) {
	case *probing:
		m.probeDue()
	case *dissemination:
		m.gossipDue()
	case *pushPulls:
		m.pushPullsDue()
	case *outage:
		m.repairDue()
	case *ask:
		m.askDue(t)
	case *member:
		if t.state == Suspect {
			m.suspicionDue(t)
		} else {
			m.removeMember(t)
		}
	case *forward:
		m.forwardNew()
	case *zoneLoss:
		m.repeatUserBroadcasts()
	case *sweep:
		m.runSweep()
	case *watches:
		m.watchesDue()
	case *restartSearch:
		m.searchRestart(t)
	case *returnTest:
		m.continueTest(t)
	case *holdDown:
		m.holdDownDue()
	case *reconnects:
		m.searchFailed()
	case *leaving:
		m.sendLeaveNotices()
	case *elder:
		m.elderSilent()
	case *relocation:
		m.arrive()
	case *antiEntropy:
		m.continueSeries()
	default:
		panic(fmt.Sprintf("swim: no action for a timer of %T", owner))
	}
}

// askDue begins the next phase of an ask, or ends it.
func (m *Machine) askDue(a *ask) {
	switch {
	case a.why == pingHost:
		m.continueHostCheck(a)
	case a.phase == delayed && a.why == pingRemaining:
		m.askLastTime(a)
	case a.phase == delayed:
		m.askSuspect(a)
	case a.phase == repeating:
		m.continueCrashCheck(a)
	case a.why == pingForOther:
		if !m.relaySilent(a) {
			m.asks.end(a)
		}
	case a.streamed:
		m.answered(a, m.clock.now, nil)
	case !m.asks.proceed(a):
		m.asks.end(a)
		m.unanswered(a)
	}
}

// answered lists what follows from the answer to an ask. at is the time at which
// it has arrived.
func (m *Machine) answered(a *ask, at instant, payload []byte) {
	if a.why == pingHost && !a.watchable { // only a direct ack agrees to a watch
		a.host.spared = true
		return
	}
	m.asks.end(a)
	if x := a.target; x != nil && a.why != pingRival && a.why != pingForUser && m.table.find(x.Name) == x {
		m.table.setAnswered(x, true)
		m.watches.noteAnswer(m.clock.now, m.params.unit())
		if a.phase == direct {
			m.link.note(x, m.clock.now)
		}
	}
	switch a.why {
	case pingAsProbe:
		m.probeAnswered(a, at, payload)
	case pingBeforeDeath:
		m.deathAsked(a, true)
	case pingHolder:
		m.keepName(a.target)
	case pingRival:
		m.transferName(a)
	case pingOwnRival:
		m.emit(Event{Kind: Conflict, Other: a.identity})
		if m.elder.has(a.identity.Addr) {
			m.elderAnswered()
		}
	case pingReturning:
		m.testAsked(a, true)
	case pingFailed:
		m.reconnect(a.identity)
	case pingRemoved:
		if m.table.find(a.claim.Name) == nil && !m.testsReturn(a.claim) {
			m.addMember(a.claim)
		}
	case pingWithOffer:
		m.offerAnswered(a, at)
	case pingCrashed:
		m.crashCheckAnswered(a)
	case pingHost:
		m.hostAnswered(a, at)
	case pingWitness:
		m.witnessAnswered(a)
	case pingWithLeave:
		m.leaveAcked(a.target)
	case pingForOther:
		m.sendAck(&a.relay.to, wire.Ack{SeqNo: a.relay.seq})
	case pingForUser:
		m.out.Answers = append(m.out.Answers, Answer{To: a.user, OK: true, RTT: m.clock.between(a.began, at)})
	}
}

// unanswered lists what follows if there was no answer to an ask.
func (m *Machine) unanswered(a *ask) {
	switch a.why {
	case pingAsProbe:
		m.probeFailed(a)
	case pingSuspect:
		if a.sweeps {
			m.sweep.missed++
		}
		if a.phase != direct && m.asks.corroborated(a) {
			m.sweep.accused++
			m.accuse(a)
		}
	case pingBeforeDeath:
		m.deathAsked(a, false)
	case pingHolder:
		m.askRival(a.target)
	case pingRival:
		m.keepName(a.target)
	case pingReturning:
		m.testAsked(a, false)
	case pingWithOffer:
		m.offerAgainLater(a)
	case pingCrashed:
		m.crashCheckFailed(a)
	case pingRemaining:
		m.remainingSilent(a)
	case pingForUser:
		m.out.Answers = append(m.out.Answers, Answer{To: a.user})
	}
}

// nacked handles a nack, which shows that our own network works.
func (m *Machine) nacked(a *ask) {
	if a.why == pingAsProbe {
		m.link.probes.packets.setLatest()
	}
	a.nacks = min(a.nacks+1, a.helpers)
	m.endWait(a)
}

// endWait ends the phase awaitingNack.
func (m *Machine) endWait(a *ask) {
	if a.phase == awaitingNack {
		m.askDue(a)
	}
}

// streamPinged handles the outcome of a stream ping. If a probe has also sent
// packets, it does not end yet: an ack may still show that packets get through.
func (m *Machine) streamPinged(a *ask, how Outcome) {
	if how == Answered {
		m.link.probes.streamed.setLatest()
	}
	switch {
	case a.why == pingHost:
		a.host.noteDial(how)
	case how == Answered && (a.why != pingAsProbe || m.params.ProbeByStream):
		m.answered(a, m.clock.now, nil)
	case how == Answered:
		a.streamed = true
		m.endWait(a)
	case how == Refused, how == Closed && a.why == pingRemaining && m.watches.sawEnd(a.target):
		a.refused = true
		m.endWait(a)
	case a.why == pingCrashed:
		m.crashDialed(a, how)
	}
}
