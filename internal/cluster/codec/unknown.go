package codec

// This file keeps the fields that an update's type does not know, because another
// version of the program has written them. It compares three JSON texts:
//
//	stored   the value before the update
//	known    the same after decoding and encoding, which is what the type knows of it
//	updated  the result of the update
//
// A member of stored that the other two lack is added to updated, unless that changes
// what the type decodes. So the type's own methods have the last word: a field that
// they read under a former name is not brought back after an update has cleared it.

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
)

var rejectUnknown = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.RejectUnknownMembers(true))

// UnmarshalWhole is like Unmarshal, but reports whether it has decoded all of data. If
// not, the value at p is undefined: call Unmarshal with a new one, and then KeepUnknown.
// It takes the time of Unmarshal, unless the type has methods that may skip a field.
func UnmarshalWhole(p any, data string) (isWhole bool) {
	defer func() { _ = recover() }() // Unmarshal reports it
	v := reflect.ValueOf(p).Elem()
	switch reading := readingOf(v.Type()); {
	case reading.isBinary:
		return Unmarshal(p, data) == nil
	case reading.maySkip:
		return Unmarshal(p, data) == nil && jsonOf(v) == data
	}
	return jsonv2.Unmarshal([]byte(data), p, rejectUnknown) == nil
}

// reading says how a type is decoded.
type reading struct {
	isBinary bool
	maySkip  bool // a method decodes some part, and package json cannot tell what that skips
}

var readings sync.Map // reflect.Type to reading

func readingOf(t reflect.Type) reading {
	r, ok := readings.Load(t)
	if !ok {
		r = reading{IsBinary(t), maySkip(t, make(map[reflect.Type]bool))}
		readings.Store(t, r)
	}
	return r.(reading)
}

// maySkip computes reading.maySkip. seen has the types that were visited.
func maySkip(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || t == reflect.TypeFor[time.Time]() || t == reflect.TypeFor[jsontext.Value]() {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return decodesJSON(reflect.PointerTo(t)) || maySkip(t.Elem(), seen)
	case reflect.Struct:
		s := shapeOf(t)
		inField := func(f field) bool { return maySkip(t.Field(f.index).Type, seen) }
		return decodesJSON(reflect.PointerTo(t)) || !s.isOpaque && slices.ContainsFunc(s.fields, inField)
	}
	return false
}

// KeepUnknown returns updated with the fields of stored that type t does not know. Both
// are the JSON of a t, and the result decodes to the same t as updated does.
func KeepUnknown(t reflect.Type, stored, updated string) string {
	m := merger{t: t, tree: parseTree(updated), added: make(map[string]bool)}
	m.collect(parseTree(stored), parseTree(recode(t, stored)), m.tree)
	if len(m.added) == 0 {
		return updated
	}
	m.want = recode(t, updated)
	m.add(slices.Sorted(maps.Keys(m.added)))
	return string(m.tree.appendTo(nil, m.added))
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

// merger adds unknown members to the result of an update.
type merger struct {
	t     reflect.Type
	tree  *node           // of updated
	want  string          // what t knows of updated
	added map[string]bool // the names of all unknown members, and whether they are in the result
}

// add adds the members with these names, except those that the type turns out to read.
func (m *merger) add(names []string) {
	set := func(isAdded bool) {
		for _, name := range names {
			m.added[name] = isAdded
		}
	}
	set(true)
	if recode(m.t, string(m.tree.appendTo(nil, m.added))) == m.want {
		return
	}
	set(false)
	if half := len(names) / 2; half > 0 {
		m.add(names[:half])
		m.add(names[half:])
	}
}

// collect finds the unknown members in one part of the three texts. known is empty if
// the type omits that part.
func (m *merger) collect(stored, known, updated *node) {
	switch {
	case stored.kind != updated.kind || stored.text == known.text:
	case stored.kind == '{':
		m.collectMembers(stored, known, updated)
	case stored.kind == '[' && known.kind == '[' && len(stored.parts) == len(known.parts):
		for i, origin := range origins(known.parts, updated.parts) {
			if origin >= 0 {
				m.collect(stored.parts[origin], known.parts[origin], updated.parts[i])
			}
		}
	}
}

// collectMembers is collect for objects.
func (m *merger) collectMembers(stored, known, updated *node) {
	was, is := known.byName(), updated.byName()
	spelling, replaced := spellings(stored, known), replacedStrings(known, is)
	for _, member := range stored.parts {
		name := member.name
		if other, ok := spelling[strings.ToLower(name)]; ok && was[name] == nil {
			name = other
		}
		switch {
		case is[name] != nil && was[name] != nil:
			m.collect(member, was[name], is[name])
		case is[name] != nil:
			m.collect(member, new(node), is[name])
		case was[name] == nil && !replaced[member.text]:
			updated.unknown, m.added[name] = append(updated.unknown, member), false
		}
	}
}

// spellings returns the names that known has and stored lacks, by their lower case.
// Package json ignores the case when it decodes a field.
func spellings(stored, known *node) map[string]string {
	names, has := make(map[string]string), stored.byName()
	for _, member := range known.parts {
		if has[member.name] == nil {
			names[strings.ToLower(member.name)] = member.name
		}
	}
	return names
}

// replacedStrings returns the strings in an object that the update has changed. An
// unknown member with such a string is taken for the other name of a field that is
// being renamed, so keeping it would hide the update from those who read that name.
// Numbers, Booleans, empty strings and times are too often equal by chance.
func replacedStrings(known *node, updated map[string]*node) map[string]bool {
	replaced := make(map[string]bool)
	for _, member := range known.parts {
		if now := updated[member.name]; member.isText() && (now == nil || now.text != member.text) {
			replaced[member.text] = true
		}
	}
	return replaced
}

// isText reports whether n is a string, other than an empty one or a time.
func (n *node) isText() bool {
	return n.kind == '"' && n.text != `""` && new(time.Time).UnmarshalJSON([]byte(n.text)) != nil
}
