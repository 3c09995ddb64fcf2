package link

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/protocol"
)

// These are the first bytes of messages, as text.
const (
	relayKind = string(rune(protocol.KindRelay))
	echoKind  = string(rune(protocol.KindEcho))

	replyOfA = echoKind + "\x01\x01a\x01b" // through b
)

// breakLink makes a silent, and lets b bring its reply to an echo.
func (w *world) breakLink(t *testing.T, h host) {
	w.set(1, h)
	w.Doubt("a")
	w.after(time.Second)
	if err := w.Receive([]byte(replyOfA)); err != nil {
		t.Fatal(err)
	}
}

func (w *world) hasSent(text string) (has bool) {
	w.locked(func() { has = slices.ContainsFunc(w.packets, func(p string) bool { return strings.Contains(p, text) }) })
	return has
}

var cutOff = host{noPackets: true, noStreams: true}

func TestMemberAnswersWhileEchoesArrive(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.AddRelays([]string{"a", "b"})
		w.breakLink(t, cutOff)
		if !w.hasSent(echoKind) || !w.Answers("a") {
			t.Error("no echo was sent, or its reply does not count")
		}
		done := make(chan error, 1)
		w.Send(Message{To: "a", Data: data("text"), Need: Reliable, Done: func(err error) { done <- err }})
		if err := <-done; !errors.Is(err, ErrRelayed) { // with nil, package rpc would forget a response
			t.Errorf("the result is %v", err)
		}
		w.after(echoTTL)
		if w.Answers("a") {
			t.Error("the member answers although the echoes have stopped")
		}
	})
}

func TestRepairedLinkNeedsNoRelay(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.AddRelays([]string{"b"})
		w.breakLink(t, cutOff)
		w.set(1, host{})
		w.after(time.Second)
		w.Send(Message{To: "a", Data: data("text")})
		if !w.hasSent(string(data("text"))) {
			t.Error("the message still takes the relay")
		}
	})
}

func TestNoEchoWithoutRelays(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.breakLink(t, cutOff)
		if w.hasSent(echoKind) || w.Answers("a") {
			t.Error("b is used as a relay")
		}
	})
}

func TestRelayedMemberHasNotEnded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.AddRelays([]string{"b"})
		w.breakLink(t, host{noPackets: true, refuses: true})
		w.locked(func() { w.ended = nil })
		w.Doubt("a")
		w.after(time.Second)
		w.locked(func() {
			if len(w.ended) > 0 {
				t.Error("a firewall's refusal ends the calls that take the relay")
			}
		})
	})
}

func TestRelayForwardsOnlyValidMessagesDirectly(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.AddRelays([]string{"b"})
		w.breakLink(t, cutOff)
		for _, msg := range []string{relayKind, relayKind + "\x00\x01b", relayKind + "\x00\x09blost", relayKind + "\x3f\x01blost",
			relayKind + "\x00\x01b" + relayKind + "\x00\x01alost", echoKind, echoKind + "\x00\x01a\x02b"} {
			if w.Receive([]byte(msg)) == nil {
				t.Errorf("%q is accepted", msg)
			}
		}
		for _, msg := range []string{"\x01bforwarded", "\x01alost", "\x07unknownlost"} {
			if err := w.Receive([]byte(relayKind + "\x00" + msg)); err != nil {
				t.Errorf("%q: %v", msg, err)
			}
		}
		if !w.hasSent(string(data("forwarded"))) || w.hasSent("lost") {
			t.Error("the wrong messages are forwarded")
		}
	})
}
