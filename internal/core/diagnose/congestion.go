package diagnose

// This file decides whether the node's own broadcasts explain lost packets. On a
// slow link they displace pings and acks, which looks like a firewall. So does a
// transport whose packets wait behind one to a silent host.

import "time"

// busyMemory is how long broadcasts explain lost packets after they were sent.
// Among ten members, it takes so long until each was probed three times.
const busyMemory = 30 * time.Second

// RecordBusy records that the local node sends enough broadcasts to congest a
// slow link.
func (l *History) RecordBusy() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.busyAt = time.Now()
}

// WasBusy reports whether RecordBusy was called recently.
func (l *History) WasBusy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.wasBusy()
}

func (l *History) wasBusy() bool { return time.Since(l.busyAt) < busyMemory }

// RecordPacketsOverTCP records whether the local node's packets go over TCP,
// where one may block the others.
func (l *History) RecordPacketsOverTCP(yes bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.overTCP = yes
}

// lossCause returns the probable cause of lost packets. usual is the cause on an
// idle link. The lock must be held.
func (l *History) lossCause(usual string) string {
	if l.overTCP {
		usual = "a custom transport that replaces UDP, in which packets wait behind those to a silent host"
	}
	if l.wasBusy() {
		return "broadcasts congest a slow link, so lower Config.BroadcastRate. On a fast link, it is " + usual
	}
	return usual
}
