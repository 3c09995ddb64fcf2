package swim

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// This node, whose name is a, receives a row about b in a push/pull. The state
// in the row is 0 (alive), 1 (suspect), 2 (dead), 3 (left) or unknown. A dead
// row is treated as a suspicion, so that b can refute it.
func TestMergeStates(t *testing.T) {
	for _, c := range []struct {
		name  string
		known bool   // b is already a member, and alive
		state int    // in the row
		want  string // state of b afterwards
		from  string // the accuser in the broadcast; "": not checked
	}{
		{"an alive row makes a member", false, 0, "alive", ""},
		{"a suspect row about an unknown member is ignored", false, 1, "", ""},
		{"a dead row about an unknown member is ignored", false, 2, "", ""},
		{"a left row about an unknown member is ignored", false, 3, "", ""},
		{"a suspect row is our own suspicion", true, 1, "suspect", "a"},
		{"a dead row is our own suspicion, too", true, 2, "suspect", "a"},
		{"a left row is accepted immediately", true, 3, "left", "b"},
		{"a row in an unknown state is ignored", true, 4, "alive", ""},
		{"a row in a negative state is ignored", true, -1, "alive", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newTestMachine(t)
			if c.known {
				m.addMembers("b")
			}
			row := m.rowOf("b", 2, 3)
			row.State = c.state
			m.Merge(m.now, []wire.Row{row})
			if got := m.state("b"); got != c.want {
				t.Errorf("b is %q, want %q", got, c.want)
			}
			out := m.takeOutput()
			if c.from == "" {
				return
			}
			var d wire.Dead // a suspect message has the same fields
			if err := d.Decode(out.Queued[0].Body[1:]); err != nil || d.From != c.from || d.Incarnation != 3 {
				t.Errorf("broadcast %+v, %v, want one from %s with incarnation 3", d, err, c.from)
			}
		})
	}
}

// Another node lists this node, whose name is a, as suspect, dead or left. This
// node must refute it.
func TestMergeRefutesRowsAboutSelf(t *testing.T) {
	for state := 1; state <= 3; state++ {
		m := newTestMachine(t)
		row := m.rowOf("a", 1, 3)
		row.State = state
		m.Merge(m.now, []wire.Row{row})
		if self := m.Self(); self.State != Alive || self.Incarnation != 4 || len(eventsOf(m.takeOutput(), Refuted)) != 1 {
			t.Errorf("row with state %d: this node is %v with incarnation %d, want alive with 4", state, self.State, self.Incarnation)
		}
	}
}

// Rows returns one row per member, in any state. Member b is suspect, c is
// dead, and d has left. This node, a, and member e are alive.
func TestRows(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e")
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "x"})
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "c", From: "x"})
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "d", From: "d"})
	m.Update(m.now, []byte("meta"), nil)
	got := map[string]int{}
	for _, r := range m.Rows(nil) {
		got[r.Name] = r.State
		if len(r.Addr) != 4 || r.Port != 7946 || !slices.Equal(r.Vsn, ourVersions.Append(nil)) || r.Incarnation == 0 {
			t.Errorf("row %+v, want the address, versions and incarnation of the member", r)
		}
		if r.Name == "a" && string(r.Meta) != "meta" {
			t.Errorf("our meta is %q, want meta", r.Meta)
		}
		if cap(r.Addr) != len(r.Addr) || cap(r.Vsn) != len(r.Vsn) {
			t.Error("appending to the bytes of one row would overwrite another row")
		}
	}
	for name, want := range map[string]int{"a": 0, "b": 1, "c": 2, "d": 3, "e": 0} {
		if got[name] != want {
			t.Errorf("%s: state %d, want %d", name, got[name], want)
		}
	}
}

// The six version bytes are the minimum, maximum and current protocol version,
// and then the same for the protocol of the delegates. Each member must support
// the current versions of all others. This node, a, and member b use protocol
// version 2 and support 1 to 5.
func TestVersionCheck(t *testing.T) {
	type row struct {
		name  string
		state int // 0: alive, 1: suspect, 2: dead, 3: left
		vsn   []byte
	}
	for _, c := range []struct {
		name    string
		rows    []row
		culprit string // the member in the error: "c", or "ours" for a member of our table; "": no error
	}{
		{"all versions are supported by all members", []row{{"c", 0, []byte{1, 5, 2, 0, 0, 0}}}, ""},
		{"no rows", nil, ""},
		{"a new node uses a version that others do not support", []row{{"c", 0, []byte{1, 9, 6, 0, 0, 0}}}, "c"},
		{"the delegates differ", []row{{"c", 0, []byte{1, 5, 2, 1, 3, 2}}}, "c"},
		{"a living member has invalid versions", []row{{"c", 0, []byte{0, 0, 0, 0, 0, 0}}}, "c"},
		{"a living member has no versions", []row{{"c", 0, nil}}, "c"},
		{"a dead member has invalid versions", []row{{"c", 2, []byte{0, 0, 0, 0, 0, 0}}}, ""},
		{"a member that has left has newer versions", []row{{"c", 3, []byte{9, 9, 9, 0, 0, 0}}}, ""},
		{"a suspect has no versions", []row{{"c", 1, nil}}, ""},
		{"the row about this node has no versions", []row{{"a", 0, nil}}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newTestMachine(t)
			m.addMembers("b")
			var rows []wire.Row
			for _, w := range c.rows {
				r := m.rowOf(w.name, 3, 1)
				r.State, r.Vsn = w.state, w.vsn
				rows = append(rows, r)
			}
			_, _, err := m.Check(rows, addrOf(3))
			var version *VersionError
			switch {
			case c.culprit == "" && err != nil:
				t.Errorf("refused: %v", err)
			case c.culprit != "" && !errors.As(err, &version):
				t.Errorf("error %v, want one about %s", err, c.culprit)
			case c.culprit == "ours" && version.Name == "c", c.culprit == "c" && version.Name != "c":
				t.Errorf("the error names %q, want %s", version.Name, c.culprit)
			}
			if err != nil && err.Error() == "" {
				t.Error("an error without a message")
			}
		})
	}
}

// vsn returns version bytes with the default protocol versions and the given
// delegate versions.
func vsn(delegateMin, delegateMax, delegate byte) []byte {
	return []byte{1, 5, 2, delegateMin, delegateMax, delegate}
}

// A canary is a node with new delegate versions that the others do not support.
// A push/pull with the canary itself is refused. If the table of another node
// contains the canary, only the canary's row is ignored.
func TestIncompatibleRowsAreOmitted(t *testing.T) {
	type node struct {
		name string
		n    int // its address is addrOf(n)
		vsn  []byte
	}
	b, canary := node{"b", 2, vsn(1, 1, 1)}, node{"canary", 9, vsn(2, 2, 2)}
	for _, c := range []struct {
		name    string
		known   []node // the members that this node knows
		rows    []node // the received table
		sender  int    // the sender's address is addrOf(sender)
		kept    string // names of the rows that are merged
		refused string // the member that the error names; "": no error
	}{
		{"new node, canary is a member", []node{b, canary}, []node{{"new", 5, vsn(1, 1, 1)}}, 5, "new", ""},
		{"canary joins", []node{b}, []node{canary}, 9, "", "canary"},
		{"canary joins again", []node{b, canary}, []node{canary}, 9, "", "canary"},
		{"canary knows others", []node{b}, []node{canary, b}, 9, "", "canary"},
		{"member knows the canary", []node{b}, []node{canary, b, {"new", 5, vsn(1, 1, 1)}}, 2, "b new", ""},
		{"two canaries", []node{b}, []node{canary, {"canary 2", 8, vsn(2, 3, 3)}, b}, 2, "b", ""},
		{"invalid versions", []node{b}, []node{b, {"odd", 8, []byte{5, 1, 9, 0, 0, 0}}}, 2, "b", ""},
		{"no versions", []node{b}, []node{{"odd", 8, nil}, b}, 2, "b", ""},
		{"row of a node that does not understand us", []node{b}, []node{{"new", 5, vsn(0, 9, 1)}, {"newer", 6, []byte{3, 5, 3, 1, 1, 1}}}, 5, "new", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newTestMachineOf(t, wire.Versions{PMin: 1, PMax: 5, PCur: 2, DMin: 1, DMax: 2, DCur: 1})
			for _, x := range c.known {
				a := aliveOf(x.name, x.n, 1)
				a.Vsn = x.vsn
				m.Alive(m.now, a)
			}
			var rows []wire.Row
			for _, x := range c.rows {
				r := m.rowOf(x.name, x.n, 1)
				r.Vsn = x.vsn
				rows = append(rows, r)
			}
			rows, _, err := m.Check(rows, addrOf(c.sender))
			var version *VersionError
			if c.refused != "" {
				if !errors.As(err, &version) || version.Name != c.refused {
					t.Errorf("error %v, want one about %s", err, c.refused)
				}
				return
			}
			var kept []string
			for _, r := range rows {
				kept = append(kept, r.Name)
			}
			if got := strings.Join(kept, " "); err != nil || got != c.kept {
				t.Errorf("merges %q, %v, want %q", got, err, c.kept)
			}
			for _, r := range m.Rows(nil) {
				if r.Name == "canary" {
					t.Error("the row of the canary must not be sent to others")
				}
			}
			if n := m.NumRows(); n != len(m.Rows(nil)) {
				t.Errorf("%d rows are announced, %d sent", n, len(m.Rows(nil)))
			}
		})
	}
}

// AppendRows must append the encoded results of Rows.
func TestAppendRowsMatchesRows(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "c", From: "x"})
	m.Update(m.now, []byte("meta"), nil)
	want := []byte("before")
	for _, row := range m.Rows(nil) {
		want = row.Append(want)
	}
	if got := m.AppendRows([]byte("before")); string(got) != string(want) {
		t.Errorf("got  %x\nwant %x", got, want)
	}
}

// A new node must support the versions of the members, and they must support
// those of the node.
func TestVersionCheckOfNewNode(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	row := wire.Row{Name: "c", Addr: []byte{10, 0, 0, 1}, Port: 7946, Vsn: []byte{1, 5, 2, 0, 3, 1}}
	if _, _, err := m.Check([]wire.Row{row}, addrOf(1)); err == nil {
		t.Error("a new node with a delegate version that the members do not support was accepted")
	}
	row.Vsn = []byte{3, 5, 3, 0, 0, 0}
	if _, _, err := m.Check([]wire.Row{row}, addrOf(1)); err == nil {
		t.Error("a new node that does not support the versions of the members was accepted")
	}
	row.Vsn = []byte{2, 5, 2, 0, 0, 0}
	if _, _, err := m.Check([]wire.Row{row}, addrOf(1)); err != nil {
		t.Error(err)
	}
}

// The canary has delegate versions that this node does not support, so it would
// refuse a push/pull. This node must start its push/pulls only with b.
func TestNoPushPullWithIncompatible(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	canary := aliveOf("canary", 9, 1)
	canary.Vsn = vsn(2, 2, 2)
	m.Alive(m.now, canary)
	m.takeOutput()
	for range 20 {
		m.beginPushPulls()
		if pushPulls := m.takeOutput().PushPulls; len(pushPulls) != 1 || pushPulls[0].Name != "b" {
			t.Fatalf("push/pull with %+v, want b", pushPulls)
		}
	}
}

func TestRowsAreSortedByName(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval = 0 })
	check := func(want string) {
		t.Helper()
		got := ""
		for _, r := range m.Rows(nil) {
			got += r.Name
		}
		if got != want {
			t.Errorf("rows of %q, want %q", got, want)
		}
	}
	m.addMembers("e", "b", "f", "d")
	check("abdef")
	m.addMembers("c")
	check("abcdef")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "d", From: "d"})
	m.run(m.params.GossipToTheDeadTime, nil)
	check("abcef")
}

// A row of another node's table has a higher incarnation of b, and is otherwise
// the same as in our table. The incarnation must be stored and broadcast. Then
// a suspicion with a lower one must have no effect.
func TestRowWithHigherIncarnation(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	row := m.rowOf("b", 2, 5)
	m.Merge(m.now, []wire.Row{row})
	if x, _ := m.Lookup("b"); x.Incarnation != 5 {
		t.Errorf("b has incarnation %d, want 5", x.Incarnation)
	}
	if out := m.takeOutput(); len(out.Queued) != 1 {
		t.Errorf("%d messages are broadcast, want one", len(out.Queued))
	}
	m.Suspect(m.now, &wire.Suspect{Incarnation: 4, Node: "b", From: "c"})
	if got := m.state("b"); got != "alive" {
		t.Errorf("b is %s because of an accusation that it has refuted", got)
	}
}

// The rows are those of this node, a, after a change by the test. Any seed may lead
// to the node itself, but a periodic push/pull goes to a member.
func TestWhichRowsShowContact(t *testing.T) {
	const a, b = 0, 1 // indexes of the rows
	for name, c := range map[string]struct {
		change             func(*testMachine, []wire.Row)
		isPeriodic, counts bool
	}{
		"our own rows":               {func(*testMachine, []wire.Row) {}, false, false},
		"our own rows before Leave":  {func(m *testMachine, _ []wire.Row) { m.Leave(m.now, nil, nil) }, false, false},
		"our own rows before Update": {func(m *testMachine, _ []wire.Row) { m.Update(m.now, nil, nil) }, false, false},
		"equal rows of a member":     {func(*testMachine, []wire.Row) {}, true, true},
		"another member":             {func(_ *testMachine, r []wire.Row) { r[b].Name = "c" }, false, true},
		"another incarnation":        {func(_ *testMachine, r []wire.Row) { r[b].Incarnation-- }, false, true},
		"another state":              {func(_ *testMachine, r []wire.Row) { r[b].State = int(Suspect) }, false, true},
		"this node as a suspect":     {func(_ *testMachine, r []wire.Row) { r[a].State = int(Suspect) }, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			m := newTestMachine(t)
			m.addMembers("b")
			m.advance(time.Second)
			rows, merge := m.Rows(nil), m.MergeJoin
			if c.change(m, rows); c.isPeriodic {
				merge = m.Merge
			}
			merge(m.now, rows)
			if m.LastReceived().Equal(m.now) != c.counts || m.LastAnsweredByNode().Equal(m.now) != c.counts {
				t.Errorf("at %v, the latest message is from %v, and the latest answer from %v", m.now, m.LastReceived(), m.LastAnsweredByNode())
			}
		})
	}
}
