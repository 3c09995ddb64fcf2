package statesync

import "testing"

func TestOnlyNewcomersMessagesWait(t *testing.T) {
	var isHeld bool
	g := gate{hold: func(on bool) { isHeld = on }}
	want := func(when string, want bool) {
		t.Helper()
		if isHeld != want {
			t.Errorf("%s: messages wait: %v", when, isHeld)
		}
	}
	endJoin := g.beginJoin()
	want("a newcomer joins", true)
	endArrival := g.beginArrival()
	g.setNewcomer(false)
	want("another seed has answered, but a state is arriving", true)
	endArrival()
	want("a member joins", false)
	g.setNewcomer(true)
	want("it has lost its members", true)
	endJoin()
	want("its join has failed", false)
}
