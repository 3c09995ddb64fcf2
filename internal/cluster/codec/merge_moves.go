package codec

// This file notices that an update may have moved an object to another field, key or
// array. The object would arrive there without its unknown fields.

import "reflect"

// arrivals describes the objects and arrays that an update has added or changed.
type arrivals struct {
	added  map[reflect.Type]bool // the types of those in new places
	values map[typedText]bool    // all of them
}

type typedText struct {
	typ  reflect.Type
	text string
}

func findArrivals(t reflect.Type, known, updated *node) arrivals {
	a := arrivals{make(map[reflect.Type]bool), make(map[typedText]bool)}
	a.compare(t, known, updated)
	return a
}

// compare records the differences in one place. was is nil if that place is new.
func (a arrivals) compare(t reflect.Type, was, is *node) {
	if !is.isComposite() || was != nil && was.text == is.text {
		return
	}
	a.values[typedText{t, is.text}] = true
	if was == nil || was.kind != is.kind {
		a.added[t], was = true, new(node)
	}
	if is.kind == '[' {
		for i, origin := range origins(was.parts, is.parts) {
			if origin < 0 {
				a.compare(elementOf(t), nil, is.parts[i])
			}
		}
		return
	}
	before := was.byName()
	for _, member := range is.parts {
		s, _ := slotOf(t, member.name)
		a.compare(s.typ, before[member.name], member)
		delete(before, member.name)
	}
	for name := range before {
		if s, _ := slotOf(t, name); s.absence == meansZero {
			a.values[typedText{s.typ, zeroOf(s.typ)}] = true
		}
	}
}

// hasCopyOf reports whether the known fields of p have arrived in another place.
func (a arrivals) hasCopyOf(p *part) bool {
	return p.known != nil && a.values[typedText{p.typ, p.known.text}]
}

// mayInclude reports whether p, which the update has removed from its place, may have
// arrived in another one. It may have changed on the way.
func (a arrivals) mayInclude(p *part) bool { return a.added[p.typ] || a.hasCopyOf(p) }
