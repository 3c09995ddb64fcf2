package codec

// This file follows the elements of an array through an update. Changing an element and
// replacing it give the same JSON, so only an unchanged element keeps its unknown fields.

import "slices"

// placeElements is place for arrays.
func (m *merger) placeElements(stored *part, updated *node) {
	if stored.isShuffled {
		m.doubt(stored)
		return
	}
	l := newListChange(stored, updated)
	for from, p := range stored.children {
		switch {
		case !p.hasUnknown():
		case p.role == isExcess || !l.isCertain(from):
			m.doubt(p)
		case l.destinations[from] < 0:
			m.remove(p)
		default:
			m.place(p, updated.parts[l.destinations[from]])
		}
	}
}

// listChange is what an update has done to an array.
type listChange struct {
	stored       []*part
	destinations []int            // for each known element, its new position or -1
	equals       map[string]equal // by the known text

	hasReplaced bool // some elements are gone, and others are new
	isReordered bool
}

// equal describes the elements that the type cannot tell apart.
type equal struct {
	before, after int    // their numbers
	stored        string // the text of the first
	differ        bool   // in their unknown fields
}

func newListChange(stored *part, updated *node) listChange {
	known := stored.known.parts
	l := listChange{stored: stored.children, destinations: slices.Repeat([]int{-1}, len(known))}
	last, hasNew := -1, false
	for to, from := range origins(known, updated.parts) {
		if from < 0 {
			hasNew = hasNew || updated.parts[to].kind != 'n'
			continue
		}
		l.destinations[from], l.isReordered, last = to, l.isReordered || from < last, from
	}
	l.hasReplaced = hasNew && slices.Contains(l.destinations, -1)
	l.equals = findEquals(stored.children, updated.parts)
	return l
}

func findEquals(stored []*part, updated []*node) map[string]equal {
	equals := make(map[string]equal)
	for _, p := range stored {
		if p.known == nil {
			continue
		}
		e := equals[p.known.text]
		e.before++
		if e.before == 1 {
			e.stored = p.text
		}
		e.differ = e.differ || p.text != e.stored
		equals[p.known.text] = e
	}
	for _, n := range updated {
		if e, ok := equals[n.text]; ok {
			e.after++
			equals[n.text] = e
		}
	}
	return equals
}

// isCertain reports whether the destination of an element is the only one that the
// update can have meant.
func (l listChange) isCertain(from int) bool {
	e, to := l.equals[l.stored[from].known.text], l.destinations[from]
	switch {
	case l.hasReplaced && to != from: // [1 2] may have become [2 3] by a shift, or by additions
		return false
	case e.after > e.before: // the further one may be a copy, or a new element
		return false
	case e.differ && e.after > 0:
		return e.after == e.before && !l.isReordered
	}
	return true
}

// origins returns for each element of is the position of an equal one in was, or -1.
// Equal elements keep their order.
func origins(was, is []*node) []int {
	free := make(map[string][]int)
	for i, element := range was {
		free[element.text] = append(free[element.text], i)
	}
	origin := slices.Repeat([]int{-1}, len(is))
	for i, element := range is {
		if same := free[element.text]; len(same) > 0 {
			origin[i], free[element.text] = same[0], same[1:]
		}
	}
	return origin
}
