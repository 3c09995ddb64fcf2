package codec

// This file says where package json puts the members of an object, and the elements of
// an array. For a type with methods for JSON, that is only what its fields suggest.

import (
	"encoding/json/jsontext"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// slot is the field or map entry that takes a member of an object.
type slot struct {
	key     string       // the name under which it is encoded
	typ     reflect.Type // without pointers; nil if only a method knows it
	absence absence
}

// absence is what it means if JSON lacks a slot that had an object or an array.
type absence uint8

const (
	meansUnknown absence = iota // a method decides
	meansRemoved                // a deleted entry, a nil pointer, an empty slice or map
	meansZero                   // a zero struct or array with the option omitzero
)

// slotOf returns the slot for a member of an object of type t, which may be nil.
func slotOf(t reflect.Type, name string) (s slot, ok bool) {
	switch {
	case t == nil:
	case t.Kind() == reflect.Struct:
		return layoutOf(t).find(name)
	case t.Kind() == reflect.Map:
		return slot{name, target(t.Elem()), meansRemoved}, true
	case takesAnything(t):
		return slot{name, t, meansRemoved}, true
	}
	return slot{key: name}, false
}

// elementOf returns the type of the elements of an array of type t. Both may be nil.
func elementOf(t reflect.Type) reflect.Type {
	switch {
	case t == nil || takesAnything(t):
		return t
	case t.Kind() == reflect.Slice || t.Kind() == reflect.Array:
		return target(t.Elem())
	}
	return nil
}

func takesAnything(t reflect.Type) bool {
	return t == reflect.TypeFor[jsontext.Value]() || t != nil && t.Kind() == reflect.Interface && t.NumMethod() == 0
}

// target returns t without pointers.
func target(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer && t.Elem() != t {
		t = t.Elem()
	}
	return t
}

// layout has the slots of a struct, including those of the structs that it embeds.
type layout struct {
	fields []fieldSlot  // the outer ones first
	rest   reflect.Type // of the embedded map or jsontext.Value that takes all other members
}

// fieldSlot is the slot of a field.
type fieldSlot struct {
	slot
	former   string // its name with Go 1.26, if that differs: see migrate.go
	isStrict bool   // it has the option case:strict
	rank     int    // a field hides its namesakes with the same or a higher rank
}

func (l *layout) find(name string) (slot, bool) {
	for _, matches := range []func(fieldSlot) bool{
		func(f fieldSlot) bool { return f.key == name },
		func(f fieldSlot) bool { return !f.isStrict && strings.EqualFold(f.key, name) },
		func(f fieldSlot) bool { return f.former != "" && f.former == name },
	} {
		if i := slices.IndexFunc(l.fields, matches); i >= 0 {
			return l.fields[i].slot, true
		}
	}
	return slotOf(l.rest, name)
}

var layouts sync.Map // reflect.Type to *layout

func layoutOf(t reflect.Type) *layout {
	if l, ok := layouts.Load(t); ok {
		return l.(*layout)
	}
	l := new(layout)
	var outer []reflect.Type
	for depth, level := 0, []reflect.Type{t}; len(level) > 0; depth++ {
		outer = append(outer, level...)
		level = slices.DeleteFunc(l.addLevel(level, depth), func(t reflect.Type) bool { return slices.Contains(outer, t) })
	}
	l.fields = withoutHidden(l.fields)
	layouts.Store(t, l)
	return l
}

// addLevel adds the fields of some structs, and returns the structs that they embed.
func (l *layout) addLevel(structs []reflect.Type, depth int) (embedded []reflect.Type) {
	for _, t := range structs {
		for f := range t.Fields() {
			tag, inner := strings.Split(f.Tag.Get("json"), ","), pointee(f.Type)
			isStruct := inner.Kind() == reflect.Struct
			isEmbedded := tag[0] == "" && (f.Anonymous && isStruct || slices.Contains(tag[1:], "embed"))
			switch {
			case f.Tag.Get("json") == "-" || !f.IsExported() && !(f.Anonymous && isStruct):
			case isEmbedded && isStruct:
				embedded = append(embedded, inner)
			case !isEmbedded || inner.Kind() != reflect.Map && inner != reflect.TypeFor[jsontext.Value]():
				l.fields = append(l.fields, newFieldSlot(t, f, depth))
			case l.rest == nil:
				l.rest = inner
			}
		}
	}
	return embedded
}

// newFieldSlot describes a field of the struct t, which is embedded at some depth.
func newFieldSlot(t reflect.Type, f reflect.StructField, depth int) fieldSlot {
	tag, described := strings.Split(f.Tag.Get("json"), ","), newField(t, f)
	s := fieldSlot{key: described.key, typ: target(f.Type), absence: meansRemoved, rank: 2 * depth}
	s.isStrict = slices.Contains(tag[1:], "case:strict")
	if tag[0] == "" {
		s.rank++
	}
	if described.isRenamed {
		s.former = f.Name
	}
	switch kind := f.Type.Kind(); {
	case !slices.Contains(tag[1:], "omitzero"):
	case kind == reflect.Struct || kind == reflect.Array:
		s.absence = meansZero
	case kind == reflect.Pointer && implements[interface{ IsZero() bool }](f.Type):
		s.absence = meansUnknown
	}
	return s
}

// withoutHidden returns the fields that no namesake hides.
func withoutHidden(fields []fieldSlot) (visible []fieldSlot) {
	for i, f := range fields {
		hides := func(other fieldSlot) bool { return other.key == f.key && other.rank <= f.rank }
		if !slices.ContainsFunc(fields[:i], hides) && !slices.ContainsFunc(fields[i+1:], hides) {
			visible = append(visible, f)
		}
	}
	return visible
}
