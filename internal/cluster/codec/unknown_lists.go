package codec

// This file recognizes the elements of an array after an update. They can move, so a
// position alone would give the unknown fields of one element to another.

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

// pairChanged pairs the objects that share an identifier which no other element has,
// and the arrays that have the same position.
func (m *matching) pairChanged(was, is []*node) {
	before, after := identifiers(was), identifiers(is)
	for i, element := range is {
		if element.kind == '[' && i < len(was) && was[i].kind == '[' {
			m.pair(i, i)
		}
		for _, member := range element.parts {
			id := identifier{member.name, member.text}
			if len(before[id]) == 1 && len(after[id]) == 1 {
				m.pair(before[id][0], i)
			}
		}
	}
}

// identifier is an object's first member, or one with text. Other numbers, such as a
// quantity, are too often equal by chance.
type identifier struct{ name, text string }

// identifiers returns the positions of the elements that have each identifier.
func identifiers(elements []*node) map[identifier][]int {
	positions := make(map[identifier][]int)
	for i, element := range elements {
		for k, member := range element.parts {
			if element.kind == '{' && (k == 0 || member.isText()) {
				id := identifier{member.name, member.text}
				positions[id] = append(positions[id], i)
			}
		}
	}
	return positions
}
