package codec

// This file keeps the fields that an update's type does not know, because another
// version of the program has written them. It compares three JSON texts:
//
//	stored   the value before the update
//	known    the same after decoding and encoding, which is what the type knows of it
//	updated  the result of the update
//
// An unknown field stays in its object. An object is identified by its name or key, and
// in an array by being unchanged. Where that does not show whether the update has
// changed, moved or replaced an object, its unknown fields are in doubt, and the update
// fails. merge_lists.go decides that for arrays, and merge_moves.go for other places.

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
)

var errDoubt = errors.New("this unknown field has no certain place after the update")

// A DoubtError says that an update cannot keep some unknown fields, and names them.
type DoubtError struct {
	error
	// Without is the stored value without these fields. It is empty if the type would
	// decode that differently, so that the update does not apply to it.
	Without string
}

// KeepUnknown returns updated with the fields of stored that type t does not know. Both
// are the JSON of a t, and the result decodes to the same t as updated does.
func KeepUnknown(t reflect.Type, stored, updated string) (string, *DoubtError) {
	root := survey(t, parseTree(stored), parseTree(recode(t, stored)))
	if !root.hasUnknown() {
		return updated, nil
	}
	tree, m := parseTree(updated), merger{edits: make(edits)}
	if tree.kind == 0 { // bytes have replaced the JSON in an interface
		return updated, nil
	}
	m.arrivals = findArrivals(root.typ, root.known, tree)
	m.place(root, tree)
	merged := tree.format(m.edits)
	if len(m.doubts) == 0 && Distinguishes(t, merged, updated) {
		merged = updated
		m.doubt(root)
	}
	if len(m.doubts) > 0 {
		return "", newDoubtError(t, root, m.doubts)
	}
	return merged, nil
}

func newDoubtError(t reflect.Type, root *part, doubts []*part) *DoubtError {
	e := make(edits)
	for _, p := range doubts {
		e[p.node] = ""
		if p.role == isRounded {
			e[p.node] = p.known.text
		}
	}
	err := &DoubtError{error: describe(doubts)}
	if without := root.format(e); !Distinguishes(t, root.text, without) {
		err.Without = without
	}
	return err
}

// maxNamed is the number of further fields that an error names.
const maxNamed = 5

// describe returns an error with the path of the first part, and the other fields' names.
func describe(doubts []*part) error {
	var others []string
	for _, p := range doubts {
		if p.role == isUnknown && p.name != doubts[0].name && !slices.Contains(others, p.name) && len(others) < maxNamed {
			others = append(others, p.name)
		}
	}
	if len(others) > 0 {
		return doubts[0].locate(fmt.Errorf("%w, nor have %.64q", errDoubt, others))
	}
	return doubts[0].locate(errDoubt)
}

// Distinguishes reports whether type t decodes two JSON texts to different values, or
// fails to decode them.
func Distinguishes(t reflect.Type, a, b string) bool {
	known := recode(t, a)
	return known == "" || known != recode(t, b)
}

// recode returns what a type knows of some JSON, or "" after an error.
func recode(t reflect.Type, data string) string {
	defer func() { _ = recover() }() // the type's methods may not expect this value
	p := reflect.New(t)
	if Unmarshal(p.Interface(), data) != nil {
		return ""
	}
	return jsonOf(p)
}

// merger adds unknown parts to the tree of an update's result.
type merger struct {
	arrivals arrivals
	edits    edits   // of that tree
	doubts   []*part // the unknown parts that have no certain place in it
}

// doubt records that the unknown parts of p have no certain place.
func (m *merger) doubt(p *part) {
	m.doubts = append(m.doubts, slices.DeleteFunc(p.unknowns(), (*part).isUnset)...)
}

// place adds the unknown parts of stored to updated, which is in the same place.
func (m *merger) place(stored *part, updated *node) {
	isUnchanged, before := stored.known != nil && stored.known.text == updated.text, len(m.doubts)
	switch {
	case !stored.hasUnknown():
	case stored.role == isRounded:
		if isUnchanged {
			m.edits[updated] = stored.text
		}
	case !isUnchanged && updated.kind == 'n':
		m.remove(stored)
	case stored.kind != updated.kind || !isUnchanged && m.arrivals.hasCopyOf(stored):
		m.doubt(stored)
	case stored.kind == '{':
		m.placeMembers(stored, updated)
	default:
		m.placeElements(stored, updated)
	}
	if isUnchanged && len(m.doubts) > before { // the stored text is right as a whole
		m.doubts, m.edits[updated] = m.doubts[:before], stored.format(nil)
	}
}

// placeMembers is place for objects.
func (m *merger) placeMembers(stored *part, updated *node) {
	members := updated.byName()
	for _, p := range stored.children {
		switch {
		case !p.hasUnknown():
		case p.role == isMisread:
			m.doubt(p)
		case p.role == isUnknown:
			if members[p.name] == nil { // otherwise a method computes it
				updated.parts = append(updated.parts, p.node)
			}
		case members[p.key] != nil:
			m.place(p, members[p.key])
		default:
			m.placeAbsent(p, updated)
		}
	}
}

// placeAbsent is place for a member that the updated object lacks.
func (m *merger) placeAbsent(stored *part, outer *node) {
	switch {
	case stored.absence == meansZero:
		zero := parseTree(zeroOf(stored.typ))
		if zero.kind != stored.kind {
			m.doubt(stored)
			return
		}
		zero.name, outer.parts = stored.key, append(outer.parts, zero)
		m.place(stored, zero)
	case stored.known != nil && (stored.absence == meansRemoved || stored.role == isRounded):
		m.remove(stored)
	default:
		m.doubt(stored)
	}
}

// remove lets the unknown parts of a removed part go with it, unless it may have moved.
func (m *merger) remove(stored *part) {
	if m.arrivals.mayInclude(stored) {
		m.doubt(stored)
		return
	}
	for _, p := range stored.children {
		if p.role == isRead && p.hasUnknown() {
			m.remove(p)
		}
	}
}
