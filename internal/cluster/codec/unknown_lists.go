package codec

// This file recognizes the elements of an array after an update. They can move, so a
// position alone would give the unknown fields of one element to another.

import "slices"

// origins returns for each element of is its position in was, or -1 if it is new. An
// element is recognized if it is unchanged, or else by a field that identifies it.
func origins(was, is []*node) []int {
	m := matching{origin: make([]int, len(is)), isTaken: make([]bool, len(was))}
	for i := range is {
		m.origin[i] = -1
		if i < len(was) && was[i].text == is[i].text {
			m.pair(i, i)
		}
	}
	m.pairMoved(was, is)
	m.pairChanged(was, is)
	return m.origin
}

// matching pairs the elements of an updated array with the previous ones.
type matching struct {
	origin  []int  // by the position after the update
	isTaken []bool // by the position before
}

// pair pairs two elements, unless one of them has a partner.
func (m *matching) pair(from, to int) {
	if !m.isTaken[from] && m.origin[to] < 0 {
		m.isTaken[from], m.origin[to] = true, from
	}
}

// pairMoved pairs equal elements, in their order.
func (m *matching) pairMoved(was, is []*node) {
	free := make(map[string][]int)
	for i, element := range was {
		if !m.isTaken[i] {
			free[element.text] = append(free[element.text], i)
		}
	}
	for i, element := range is {
		if same := free[element.text]; m.origin[i] < 0 && len(same) > 0 {
			m.pair(same[0], i)
			free[element.text] = same[1:]
		}
	}
}

// pairChanged pairs the objects that their identifiers recognize, and the arrays that
// have the same position.
func (m *matching) pairChanged(was, is []*node) {
	before, after := positions(was), positions(is)
	for i, element := range is {
		var clues []int
		if element.kind == '[' && i < len(was) && was[i].kind == '[' {
			clues = append(clues, i)
		}
		for _, id := range identifiers(element) {
			if len(before[id]) == 1 && len(after[id]) == 1 {
				clues = append(clues, before[id][0])
			}
		}
		switch clues = slices.Compact(clues); {
		case len(clues) == 1:
			m.pair(clues[0], i)
		case len(was) == len(is) && slices.Contains(clues, i): // one of the two has changed in place
			m.pair(i, i)
		}
	}
}

// identifier is a member that may identify an object.
type identifier struct{ name, text string }

// identifiers returns an object's first member, and its first one with text. The others,
// such as a quantity or a status, are too often equal by chance.
func identifiers(element *node) (ids []identifier) {
	if element.kind != '{' {
		return nil
	}
	for k, member := range element.parts {
		if k == 0 || member.isText() {
			ids = append(ids, identifier{member.name, member.text})
		}
		if member.isText() {
			break
		}
	}
	return ids
}

// positions returns the positions of the elements that have each identifier.
func positions(elements []*node) map[identifier][]int {
	all := make(map[identifier][]int)
	for i, element := range elements {
		for _, id := range identifiers(element) {
			all[id] = append(all[id], i)
		}
	}
	return all
}
