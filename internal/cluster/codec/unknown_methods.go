package codec

// This file finds the members that a type's own methods skip. A member that is gone after
// decoding and encoding may be unknown, but also a zero that is omitted, or the former
// name of a field. So its value is replaced, to see whether the type notices.

import (
	"reflect"
	"slices"
	"strings"
)

// probeValue fits hardly any type.
const probeValue = `[{"probe":[]}]`

// maxProbed limits the bytes that are decoded for the probes of one method, which take
// about a second. Each member that the method reads under another name needs two probes.
const maxProbed = 64 << 20

// method is a part that a type's methods decode or encode.
type method struct {
	root       *part
	known      string  // what they make of it; "" if they fail, or differ from call to call
	candidates []*part // the members that are gone afterwards, and not probed yet
	probed     int     // bytes
}

// hasOwnMethod reports whether the methods of p's type decode it. Within another method,
// the type is only a suggestion, so it must give the same result.
func (p *part) hasOwnMethod(in *method) bool {
	if p.typ == nil || !shapeOf(p.typ).decodes && !shapeOf(p.typ).encodes {
		return false
	}
	return in == nil || p.known != nil && recode(p.typ, p.text) == p.known.text
}

// probe is visit for a part whose type has methods.
func probe(root *part) {
	m := &method{root: root}
	root.visitChildren(m)
	if len(m.candidates) == 0 {
		return
	}
	if known := recode(root.typ, root.text); known == recode(root.typ, root.text) {
		m.known = known
	}
	for len(m.candidates) > 0 { // those that are read can contain further ones
		candidates := m.candidates
		m.candidates = nil
		m.divide(candidates)
	}
}

// divide finds out by bisection which of some members the method reads.
func (m *method) divide(members []*part) {
	switch half := len(members) / 2; {
	case m.probed > maxProbed:
		setRole(members, isMisread) // that is the safe assumption: the update fails
	case !m.readsAny(members):
		setRole(members, isUnknown)
	case half > 0:
		m.divide(members[:half])
		m.divide(members[half:])
	default:
		m.visitRead(members[0])
	}
}

func setRole(parts []*part, r role) {
	for _, p := range parts {
		p.role = r
	}
}

// readsAny makes one probe.
func (m *method) readsAny(members []*part) bool {
	e := make(edits)
	for _, member := range members {
		e[member.node] = probeValue
	}
	m.probed += len(m.root.text)
	if m.known == "" {
		return Unmarshal(reflect.New(m.root.typ).Interface(), m.root.format(e)) != nil
	}
	return recode(m.root.typ, m.root.format(e)) != m.known
}

// visitRead visits a member that the method reads, and does not write with this name.
func (m *method) visitRead(member *part) {
	var known *node
	if outer := member.parent.known; outer != nil && outer.kind == '{' {
		if i := slices.IndexFunc(outer.parts, func(n *node) bool { return strings.EqualFold(n.name, member.name) }); i >= 0 {
			known, member.key = outer.parts[i], outer.parts[i].name
		}
	}
	member.visitAs(known, m)
}

// agree reports whether two values are equal in all parts that both have.
func agree(a, b *node) bool {
	switch {
	case a.kind == '{' && b.kind == '{':
		members := b.byName()
		return !slices.ContainsFunc(a.parts, func(n *node) bool { return members[n.name] != nil && !agree(n, members[n.name]) })
	case a.kind == '[' && b.kind == '[':
		return slices.EqualFunc(a.parts, b.parts, agree)
	}
	return a.text == b.text
}
