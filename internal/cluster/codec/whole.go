package codec

// This file decodes a value for an update, and finds out on the way that it has no
// unknown fields. That is the usual case, so it must be fast.

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"reflect"
	"sync"
	"time"
)

// rejectSkipped makes an error of all that package json would skip: an unknown
// member, a second member for one field, and the elements beyond an array's length.
var rejectSkipped = jsonv2.JoinOptions(
	json.DefaultOptionsV1(),
	jsonv2.RejectUnknownMembers(true),
	jsontext.AllowDuplicateNames(false),
	json.UnmarshalArrayFromAnyLength(false),
)

// UnmarshalWhole is like Unmarshal, but reports whether it has decoded all of data. If
// not, the value at p is undefined: call Unmarshal with a new one, and then KeepUnknown.
// It takes the time of Unmarshal, unless the type has methods that may skip a field.
func UnmarshalWhole(p any, data string) (isWhole bool) {
	defer func() { _ = recover() }() // Unmarshal reports it
	v := reflect.ValueOf(p).Elem()
	r := readingOf(v.Type())
	switch {
	case r.isBinary:
		return Unmarshal(p, data) == nil
	case r.maySkip:
		return Unmarshal(p, data) == nil && jsonOf(v) == data
	}
	return jsonv2.Unmarshal([]byte(data), p, rejectSkipped) == nil && (!r.mayRound || allNumbers(data, keepsDigits))
}

// reading says how a type is decoded.
type reading struct {
	isBinary bool
	maySkip  bool // a method decodes some part, and package json cannot tell what that skips
	mayRound bool // some part is an interface, in which each number becomes a float64
}

var readings sync.Map // reflect.Type to reading

func readingOf(t reflect.Type) reading {
	if r, ok := readings.Load(t); ok {
		return r.(reading)
	}
	r := reading{isBinary: IsBinary(t)}
	r.add(t, make(map[reflect.Type]bool))
	readings.Store(t, r)
	return r
}

// add records how the parts of t are decoded. seen has the types that were visited.
func (r *reading) add(t reflect.Type, seen map[reflect.Type]bool) {
	if seen[t] || t == reflect.TypeFor[time.Time]() || t == reflect.TypeFor[jsontext.Value]() {
		return
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Interface:
		r.mayRound = true
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		r.maySkip = r.maySkip || decodesJSON(reflect.PointerTo(t))
		r.add(t.Elem(), seen)
	case reflect.Struct:
		r.maySkip = r.maySkip || decodesJSON(reflect.PointerTo(t))
		if s := shapeOf(t); !s.isOpaque {
			for _, f := range s.fields {
				r.add(t.Field(f.index).Type, seen)
			}
		}
	}
}
