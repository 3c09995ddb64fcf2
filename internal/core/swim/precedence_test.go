package swim

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// decisions lists how this node reacts to a claim about a member. The first two
// columns are the state of the member in our table, at incarnation 5, and the
// kind of the claim. The other columns are for different incarnations of the
// claim:
//
//	older      4
//	same       5
//	newer      6
//	edge       2^31 + 1, the highest accepted one
//	beyond     2^31 + 2
//
// The reactions:
//
//	!          ignored, with an event
//	~          the incarnation is stored, but there is no other effect
//	x y        the state becomes x, the event is y, and there is a broadcast
//	alive      the member stays alive, and its new incarnation is broadcast
//	left       the state becomes left without a second event, and there is a broadcast
//	confirmed  the claim confirms the suspicion, and is broadcast
//	refuted    this node announces itself with the claim's incarnation + 1
//	-          no effect
//
// "dead" is the claim of another node that the member has failed. "left" is the
// claim of the member itself that it has left. "us" is this node.
const decisions = `
member       claim    older             same              newer             edge              beyond

unknown      alive    alive joined      alive joined      alive joined      alive joined      alive joined
unknown      suspect  -                 -                 -                 -                 -
unknown      dead     -                 -                 -                 -                 -
unknown      left     -                 -                 -                 -                 -

alive        alive    -                 -                 alive             alive             !
alive        suspect  -                 suspect suspected suspect suspected suspect suspected !
alive        dead     -                 dead departed     dead departed     dead departed     !
alive        left     -                 left departed     left departed     left departed     !

suspect      alive    -                 -                 alive recovered   alive recovered   !
suspect      suspect  -                 confirmed         suspect suspected suspect suspected !
suspect      dead     -                 dead departed     dead departed     dead departed     !
suspect      left     -                 left departed     left departed     left departed     !

dead         alive    -                 -                 alive joined      alive joined      !
dead         suspect  -                 -                 -                 -                 !
dead         dead     -                 -                 ~                 ~                 !
dead         left     -                 left              left              left              !

left         alive    -                 -                 alive joined      alive joined      !
left         suspect  -                 -                 -                 -                 !
left         dead     -                 -                 ~                 ~                 !
left         left     -                 -                 ~                 ~                 !

us-alive     alive    -                 -                 refuted           refuted           !
us-alive     suspect  -                 refuted           refuted           refuted           !
us-alive     dead     -                 refuted           refuted           refuted           !
us-alive     left     -                 refuted           refuted           refuted           !

us-left      alive    -                 -                 -                 -                 -
us-left      suspect  -                 -                 -                 -                 !
us-left      dead     -                 -                 ~                 ~                 !
us-left      left     -                 -                 ~                 ~                 !
`

// TestVerdicts tests each cell of the table decisions.
func TestVerdicts(t *testing.T) {
	columns := []string{"member", "claim", "older", "same", "newer", "edge", "beyond"}
	incarnations := []uint32{4, 5, 6, maxHonest + 1, maxHonest + 2}
	lines := strings.Split(strings.TrimSpace(decisions), "\n")
	var starts []int // position of each column in a line
	for _, c := range columns {
		starts = append(starts, strings.Index(lines[0], c))
	}
	rows := 0
	for _, line := range lines[1:] {
		if line == "" {
			continue
		}
		rows++
		var cells []string
		for i := range starts {
			end := len(line)
			if i+1 < len(starts) {
				end = starts[i+1]
			}
			cells = append(cells, strings.TrimSpace(line[starts[i]:end]))
		}
		for i, inc := range incarnations {
			t.Run(fmt.Sprintf("%s receives %s %s", cells[0], columns[i+2], cells[1]), func(t *testing.T) {
				if got := outcome(t, cells[0], cells[1], inc); got != cells[i+2] {
					t.Errorf("%q, want %q", got, cells[i+2])
				}
			})
		}
	}
	if rows != 28 {
		t.Errorf("the table has %d rows, want 7 members times 4 claims", rows)
	}
}

// outcome puts a member into a state at incarnation 5, applies a claim, and
// returns the reaction as in the table decisions.
func outcome(t *testing.T, member, claim string, inc uint32) string {
	m := newTestMachine(t)
	m.addMembers("c", "d", "e", "f")
	name := "b"
	switch member {
	case "alive", "suspect", "dead", "left":
		m.Alive(m.now, aliveOf("b", 2, 5))
	case "us-alive", "us-left":
		name = "a"
		m.Suspect(m.now, &wire.Suspect{Incarnation: 4, Node: "a", From: "c"}) // refuted with incarnation 5
	}
	switch member {
	case "suspect":
		m.Suspect(m.now, &wire.Suspect{Incarnation: 5, Node: "b", From: "c"})
	case "dead":
		m.Dead(m.now, &wire.Dead{Incarnation: 5, Node: "b", From: "c"})
	case "left":
		m.Dead(m.now, &wire.Dead{Incarnation: 5, Node: "b", From: "b"})
	case "us-left":
		m.Leave(m.now, nil, nil)
	}
	m.takeOutput()
	before, _ := m.Lookup(name)
	m.advance(time.Second)
	switch claim {
	case "alive":
		m.Alive(m.now, aliveOf(name, int(name[0]-'a')+1, inc))
	case "suspect":
		m.Suspect(m.now, &wire.Suspect{Incarnation: inc, Node: name, From: "d"})
	case "dead":
		m.Dead(m.now, &wire.Dead{Incarnation: inc, Node: name, From: "d"})
	case "left":
		m.Dead(m.now, &wire.Dead{Incarnation: inc, Node: name, From: name})
	}
	after, known := m.Lookup(name)
	return describe(t, before, after, known, inc, m.takeOutput())
}

// describe returns the reaction to a claim with incarnation inc as in the table
// decisions. It compares the member before the claim with the member after it.
// isKnown is false if the member is still unknown after the claim. describe
// also checks the number of broadcasts and the new incarnation.
func describe(t *testing.T, before, after Member, isKnown bool, inc uint32, out *Output) string {
	wasKnown := before.Name != ""
	changed := wasKnown && after.State != before.State
	announced := after.Incarnation != before.Incarnation && len(out.Queued) > 0
	var words []string
	if isKnown && (!wasKnown || changed || announced) {
		words = append(words, after.State.String())
	}
	for _, e := range out.Events {
		if e.Kind != HealthChanged && e.Kind != Returned { // the scenario "comeback" has the latter
			words = append(words, e.Kind.String())
		}
	}
	if wasKnown && changed == after.Since.Equal(before.Since) { // Since must change if, and only if, the state does
		t.Errorf("state %v → %v, but since %v → %v", before.State, after.State, before.Since, after.Since)
	}
	got := strings.Join(words, " ")
	switch {
	case got == "alive refuted":
		if want := next(max(before.Incarnation, inc)); after.Incarnation != want {
			t.Errorf("refuted incarnation %d with %d, want %d", inc, after.Incarnation, want)
		}
		got = "refuted"
	case got == "ignored":
		got = "!"
	case got == "" && after.Incarnation != before.Incarnation:
		got = "~"
	case got == "":
		got = "-"
	}
	wantBroadcasts := 1
	if strings.Contains("-!~", got) {
		wantBroadcasts = 0
	}
	if len(out.Queued) != wantBroadcasts {
		t.Errorf("%d broadcasts, want %d", len(out.Queued), wantBroadcasts)
	}
	if got != "refuted" && got != "-" && got != "!" && got != "confirmed" && after.Incarnation != inc {
		t.Errorf("incarnation %d, want the claim's %d", after.Incarnation, inc)
	}
	return got
}

// New metadata of a member must be ignored unless the incarnation is higher
// than the known one.
func TestMetaNeedsHigherIncarnation(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	claim := aliveOf("b", 2, 1)
	claim.Meta = []byte("new")
	m.Alive(m.now, claim)
	if out := m.takeOutput(); len(out.Events)+len(out.Queued) != 0 {
		t.Fatalf("new metadata at the same incarnation caused %+v, want nothing", out)
	}
	claim.Incarnation = 2
	m.Alive(m.now, claim)
	claim.Meta[0] = 'X' // must not change the copy in the machine
	out := m.takeOutput()
	if events := eventsOf(out, Updated); len(events) != 1 || string(events[0].Member.Meta) != "new" {
		t.Errorf("events %+v, want one update to %q", out.Events, "new")
	}
	var sent wire.Alive
	if err := sent.Decode(out.Queued[0].Body[1:]); err != nil || string(sent.Meta) != "new" {
		t.Errorf("broadcast %+v, %v, want the new metadata", sent, err)
	}
}

func TestUnchangedIdentityIsKept(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	was, _ := m.Lookup("b")
	m.Alive(m.now, aliveOf("b", 2, 2))
	if is, _ := m.Lookup("b"); is.Identity != was.Identity {
		t.Error("a claim without a change allocated a new identity")
	}
}

// An attacker has raised the incarnation of this node to the maximum, by many
// forged accusations. The node must still be able to refute the next one, so
// that the other members accept the refutation.
func TestRefutationOfMaxIncarnation(t *testing.T) {
	m := newTestMachine(t)
	m.self.incarnation = math.MaxUint32
	for _, change := range []func(){
		func() { m.Suspect(m.now, &wire.Suspect{Incarnation: m.self.incarnation, Node: "a", From: "x"}) },
		func() { m.Update(m.now, []byte("m"), nil) },
	} {
		before := m.self.incarnation
		change()
		// The second value is known to members that have missed the latest
		// claims.
		for _, known := range []uint32{before, maxHonest - 1} {
			if !newer(m.self.incarnation, known) {
				t.Errorf("incarnation %d does not replace %d", m.self.incarnation, known)
			}
		}
	}
	other := newTestMachine(t)
	other.addMembers("b")
	x := other.table.find("b")
	for _, known := range []uint32{1, maxHonest - 1, maxHonest, maxHonest + 1, math.MaxUint32 - 1, math.MaxUint32} {
		x.incarnation = known
		other.Suspect(other.now, &wire.Suspect{Incarnation: known, Node: "b", From: "x"})
		other.Alive(other.now, aliveOf("b", 2, next(known)))
		if got := other.state("b"); got != "alive" {
			t.Errorf("a refutation of a suspicion with incarnation %d is ignored: b is %s", known, got)
		}
	}
}

// An attacker accuses this node at the highest incarnation, which no real claim
// has. So such accusations are ignored. In the reference
// (hashicorp/memberlist) the incarnation wraps to 0, and the node can never
// refute again.
func TestDeadWithMaxIncarnation(t *testing.T) {
	m := newTestMachine(t)
	m.Suspect(m.now, &wire.Suspect{Incarnation: math.MaxUint32, Node: "a", From: "x"})
	m.Dead(m.now, &wire.Dead{Incarnation: math.MaxUint32, Node: "a", From: "x"})
	out := m.takeOutput()
	if events := eventsOf(out, Ignored); len(events) != 2 || events[0].Reason != ReasonTooFar {
		t.Errorf("events %+v, want two ignored", out.Events)
	}
	if self := m.Self(); self.State != Alive || self.Incarnation != 1 {
		t.Errorf("this node is %v with incarnation %d, want alive with 1", self.State, self.Incarnation)
	}
}

// A member was declared dead at incarnation 1 and then at 10. Only an alive
// message with more than 10 brings it back. The reference
// (hashicorp/memberlist) ignores the second dead message.
func TestDelayedAliveAfterDeath(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "x"})
	m.Dead(m.now, &wire.Dead{Incarnation: 10, Node: "b", From: "x"})
	m.Alive(m.now, aliveOf("b", 2, 2))
	if got := m.state("b"); got != "dead" {
		t.Errorf("after an alive message with incarnation 2 b is %s, want dead", got)
	}
	m.Alive(m.now, aliveOf("b", 2, 11))
	if got := m.state("b"); got != "alive" {
		t.Errorf("after an alive message with incarnation 11 b is %s, want alive", got)
	}
}

// A queued broadcast is replaced by a newer one with the same name. So all
// broadcasts about this node must have its name, which is a. In the reference
// (hashicorp/memberlist) refutations have another name.
func TestBroadcastNameOfSelf(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "a", From: "b"})
	m.Update(m.now, []byte("m"), nil)
	m.Leave(m.now, nil, nil)
	m.Rejoin(m.now)
	for _, q := range m.takeOutput().Queued {
		if q.Name != "a" {
			t.Errorf("a broadcast about this node has the name %q, want a", q.Name)
		}
	}
}

// This node, a, has left. Then it must ignore an alive message about itself.
func TestClaimsAboutSelfAfterLeave(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	m.Leave(m.now, nil, nil)
	m.takeOutput()
	m.Alive(m.now, aliveOf("a", 1, 9))
	if out := m.takeOutput(); len(out.Events)+len(out.Queued) != 0 || !m.HasLeft() {
		t.Errorf("an alive message about this node after Leave caused %+v, want nothing", out)
	}
}

// No node announces itself with incarnation 0. So a new member with incarnation
// 0 is stored as dead, and removed later.
func TestNewMemberAtIncarnationZero(t *testing.T) {
	m := newTestMachine(t)
	m.Alive(m.now, aliveOf("b", 2, 0))
	if out := m.takeOutput(); len(out.Events)+len(out.Queued) != 0 || m.state("b") != "dead" {
		t.Errorf("b is %q, output %+v, want dead and no output", m.state("b"), out)
	}
	m.run(31*time.Second, nil)
	if m.state("b") != "" {
		t.Error("the row is never removed")
	}
}

// A process takes the name of a member that has left, with a lower incarnation. A
// repeated leave message must not remove it.
func TestRepeatedLeave(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d")
	leave := &wire.Dead{Incarnation: 5, Node: "b", From: "b"}
	m.Dead(m.now, leave)
	m.takeOutput()
	m.Alive(m.now, aliveOf("b", 99, 1))
	var told wire.Dead
	for _, p := range m.takeOutput().Packets {
		if p.To.Addr == addrOf(99) && wire.Type(p.Body[0]) == wire.TypeDead {
			if err := told.Decode(p.Body[1:]); err != nil {
				t.Fatal(err)
			}
		}
	}
	m.Alive(m.now, aliveOf("b", 99, told.Incarnation+1)) // the refutation
	m.Dead(m.now, leave)
	if got := m.state("b"); got != "alive" {
		t.Errorf("b is %s after a repeated leave message", got)
	}
}
