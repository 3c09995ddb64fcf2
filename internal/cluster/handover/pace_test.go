package handover

import (
	"testing"
	"time"
)

func TestPace(t *testing.T) {
	const ms = time.Millisecond
	var p pace
	want := func(now, delay time.Duration, hasRoom bool) {
		t.Helper()
		p.expire(now)
		if p.delay(now) != delay || p.hasRoom(1) != hasRoom {
			t.Errorf("at %v: delay %v, has room: %v; want %v, %v", now, p.delay(now), p.hasRoom(1), delay, hasRoom)
		}
	}
	p.noteRequest(0, 1, maxSpareBytes)
	want(30*ms, 30*ms, false)
	p.noteRequest(30*ms, 2, 100)
	p.noteAnswer(32*ms, 2) // the first request was lost
	want(time.Second, 2*ms, true)
	p.noteRequest(time.Second, 3, maxSpareBytes)
	want(time.Minute, maxRoundTrip, true) // silent, but it gets another chance
	p.noteRequest(time.Minute, 4, 100)
	p.noteAnswer(time.Minute+ms, 4)
	want(time.Hour, ms, true)
}
