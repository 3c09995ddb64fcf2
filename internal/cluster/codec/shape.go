package codec

// This file says what the data of a value is: that in its exported fields, unless they
// have the tag json:"-". Only a struct without such fields has its data in the
// unexported ones; elsewhere, those count as caches. Locks, and values that are zero
// or empty, are no data.

import (
	"cmp"
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
)

// shape has the facts about a type, which are slow to get by reflection.
type shape struct {
	isBinary bool

	// These are about the methods for JSON or text. A pointer's shape has none.
	encodes        bool // given an address
	encodesByValue bool
	decodes        bool
	onlyStreams    bool // MarshalJSONTo is its only method that encodes

	fields   []field // those with data
	isOpaque bool    // they are unexported

	// mayInherit is true if the struct embeds a type with methods for an encoding,
	// beside other fields. Package reflect cannot tell whether the struct has
	// methods of its own, or has inherited some that omit the other fields.
	mayInherit bool

	// mayInheritAppend is true if the struct has MarshalText, and embeds a type with
	// AppendText. Package json prefers an inherited AppendText to an own MarshalText.
	mayInheritAppend bool

	// mayInheritStreaming is the same for MarshalJSONTo, which package json prefers
	// to an own MarshalJSON or MarshalText.
	mayInheritStreaming bool

	keys         []string // the names of the fields in JSON, also in embedded structs
	hasNamesakes bool     // two fields have the same one
}

// field is a field of a struct.
type field struct {
	index    int
	name     string
	key      string // its name in JSON
	isInline bool   // an embedded struct, whose fields JSON puts into the outer object
	isQuoted bool   // it has the option "string"

	omitsZero bool // JSON leaves out the zero value
	isRenamed bool // Go 1.26 stored it under name instead of key: see migrate.go
}

// isOmitted reports whether v, the field's value, is a zero that JSON leaves out. Its
// methods must not be called, because they may fail or panic for that value.
func (f field) isOmitted(v reflect.Value) bool { return f.omitsZero && v.IsZero() }

var shapes sync.Map // reflect.Type to *shape

func shapeOf(t reflect.Type) *shape {
	if s, ok := shapes.Load(t); ok {
		return s.(*shape)
	}
	s := &shape{isBinary: isBinary(t)}
	if p := reflect.PointerTo(t); t != reflect.TypeFor[json.Number]() { // its methods keep its text, so it is compared as data
		s.encodes = encodes(p)
		s.encodesByValue = t.Kind() != reflect.Pointer && t.Kind() != reflect.Interface && encodes(t)
		s.decodes = decodesJSON(p) || implements[encoding.TextUnmarshaler](p)
		s.onlyStreams = s.encodes && !returnsEncoding(p)
	}
	if t.Kind() == reflect.Struct && !isLock(t) {
		s.fields, s.isOpaque = dataFields(t)
		s.mayInherit = mayInherit(t, nil)
		s.mayInheritAppend, s.mayInheritStreaming = mayInheritAppend(t), mayInheritStreaming(t)
		keys := keysOf(t)
		slices.Sort(keys)
		s.keys = slices.Compact(keys)
		s.hasNamesakes = len(s.keys) < len(keys)
	}
	shapes.Store(t, s)
	return s
}

func implements[I any](t reflect.Type) bool { return t.Implements(reflect.TypeFor[I]()) }

func encodes(t reflect.Type) bool {
	return returnsEncoding(t) || implements[jsonv2.MarshalerTo](t)
}

func returnsEncoding(t reflect.Type) bool {
	return implements[json.Marshaler](t) || implements[encoding.TextMarshaler](t)
}

func decodesJSON(t reflect.Type) bool {
	return implements[json.Unmarshaler](t) || implements[jsonv2.UnmarshalerFrom](t)
}

func isBinary(t reflect.Type) bool {
	if t.Kind() != reflect.Pointer {
		t = reflect.PointerTo(t) // it has the methods of t, and those with a pointer receiver
	}
	return implements[encoding.BinaryMarshaler](t) && implements[encoding.BinaryUnmarshaler](t)
}

// hasMethods reports whether t, or what it points to, encodes itself in any format.
func hasMethods(t reflect.Type) bool { return isBinary(t) || encodes(reflect.PointerTo(pointee(t))) }

func pointee(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// dataFields returns the fields of a struct that hold its data.
func dataFields(t reflect.Type) (fields []field, isOpaque bool) {
	var hidden []field
	for f := range t.Fields() {
		switch {
		case isIgnored(t, f):
		case isVisible(f):
			fields = append(fields, newField(t, f))
		default:
			hidden = append(hidden, newField(t, f))
		}
	}
	if len(fields) == 0 {
		return hidden, true
	}
	return fields, false
}

// newField describes a field of the struct t.
func newField(t reflect.Type, f reflect.StructField) field {
	tag := strings.Split(f.Tag.Get("json"), ",")
	key, hasOddTag := cmp.Or(tag[0], f.Name), f.IsExported() && wasIgnored(tag[0])
	if hasOddTag {
		key = askKey(f.Name, tag[0])
	}
	return field{
		index:     f.Index[0],
		name:      f.Name,
		key:       key,
		isRenamed: hasOddTag && key != f.Name,
		isInline:  f.Anonymous && tag[0] == "" && pointee(f.Type).Kind() == reflect.Struct && !embeds(pointee(f.Type), t),
		isQuoted:  slices.Contains(tag[1:], "string"),
		omitsZero: slices.Contains(tag[1:], "omitzero") || slices.Contains(tag[1:], "omitempty") && isEmptyIfZero(f.Type),
	}
}

// isEmptyIfZero reports whether the option omitempty omits the zero value of t.
func isEmptyIfZero(t reflect.Type) bool {
	return !slices.Contains([]reflect.Kind{reflect.Struct, reflect.Array, reflect.Chan, reflect.Func}, t.Kind())
}

// keysOf returns the names in JSON of a struct's fields, and of those that it embeds.
func keysOf(t reflect.Type) (keys []string) {
	fields, _ := dataFields(t)
	for _, f := range fields {
		if f.isInline {
			keys = append(keys, keysOf(pointee(t.Field(f.index).Type))...)
		} else {
			keys = append(keys, f.key)
		}
	}
	return keys
}

// embeds reports whether a struct embeds t at any depth. JSON follows no such cycle.
func embeds(outer, t reflect.Type) bool {
	return slices.ContainsFunc(reflect.VisibleFields(outer), func(f reflect.StructField) bool { return f.Anonymous && pointee(f.Type) == t })
}

// isIgnored reports whether a field of the struct t is never data.
func isIgnored(t reflect.Type, f reflect.StructField) bool {
	return f.Tag.Get("json") == "-" || isLock(pointee(f.Type)) || isProtobufState(t, f)
}

// isLock reports whether t only synchronizes goroutines. They may use it at any time,
// so it must not even be read.
func isLock(t reflect.Type) bool {
	return (t.PkgPath() == "sync" || t.PkgPath() == "internal/sync") && !strings.Contains(t.Name(), "Map")
}

// isProtobufState reports whether f belongs to the runtime of a protobuf message. A
// message without fields would otherwise have its data there, and the fields of one
// with the opaque API would count as caches.
func isProtobufState(t reflect.Type, f reflect.StructField) bool {
	return (f.Name == "state" || f.Name == "sizeCache" || f.Name == "unknownFields" || strings.HasPrefix(f.Name, "XXX_")) &&
		implements[interface{ ProtoMessage() }](reflect.PointerTo(t))
}

// isVisible reports whether a field is exported, or is an embedded struct with
// exported fields.
func isVisible(f reflect.StructField) bool {
	t := pointee(f.Type)
	isData := func(inner reflect.StructField) bool { return inner.IsExported() && !isIgnored(t, inner) }
	return f.IsExported() || f.Anonymous && t.Kind() == reflect.Struct && slices.ContainsFunc(reflect.VisibleFields(t), isData)
}

// mayInherit computes shape.mayInherit. outer has the structs that embed t.
func mayInherit(t reflect.Type, outer []reflect.Type) bool {
	if t.Kind() != reflect.Struct || slices.Contains(outer, t) {
		return false
	}
	fields, isOpaque := dataFields(t)
	for f := range t.Fields() {
		if f.Anonymous && hasMethods(f.Type) {
			isOther := func(other field) bool { return other.index != f.Index[0] }
			if !isOpaque && slices.ContainsFunc(fields, isOther) || mayInherit(pointee(f.Type), append(outer, t)) {
				return true
			}
		}
	}
	return false
}

// textMethods are the two methods that return a value's text.
type textMethods interface {
	encoding.TextMarshaler
	encoding.TextAppender
}

func mayInheritAppend(t reflect.Type) bool {
	return implements[textMethods](reflect.PointerTo(t)) && slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return f.Anonymous && (implements[encoding.TextAppender](f.Type) || implements[encoding.TextAppender](reflect.PointerTo(f.Type)))
	})
}

// hasData reports whether a value has any data. It follows no pointers: one that is
// not nil is data. v may be the zero Value.
func hasData(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Invalid:
		return false
	case reflect.Slice, reflect.Map:
		return v.Len() > 0
	case reflect.Struct:
		return isLocal(v) || slices.ContainsFunc(shapeOf(v.Type()).fields, func(f field) bool { return hasData(v.Field(f.index)) })
	case reflect.Array:
		for i := range v.Len() {
			if hasData(v.Index(i)) {
				return true
			}
		}
		return false
	}
	return !v.IsZero()
}

// isLocal reports whether v is time.Local, which looks empty until its first use.
func isLocal(v reflect.Value) bool {
	return v.Type() == reflect.TypeFor[time.Location]() && v.CanAddr() && v.Addr().Equal(reflect.ValueOf(time.Local))
}
