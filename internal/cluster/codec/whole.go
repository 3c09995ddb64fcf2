package codec

// This file decodes a value for an update, and finds out on the way that it has no
// unknown fields. That is the usual case, so it must be fast.

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
)

// These options make an error of all that package json would skip: an unknown member,
// the elements beyond an array's length, and a second spelling of a field's name.
var (
	rejectUnknown = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.RejectUnknownMembers(true), json.UnmarshalArrayFromAnyLength(false))
	// rejectSpellings rejects each name in another case, which costs no time.
	rejectSpellings = jsonv2.JoinOptions(rejectUnknown, jsonv2.MatchCaseInsensitiveNames(false))
	// rejectDuplicates is for a type that would accept such a name nevertheless.
	rejectDuplicates = jsonv2.JoinOptions(rejectUnknown, jsontext.AllowDuplicateNames(false))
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
	return jsonv2.Unmarshal([]byte(data), p, r.options) == nil && (!r.mayRound || allNumbers(data, keepsDigits))
}

// reading says how a type is decoded.
type reading struct {
	isBinary bool
	maySkip  bool // a method decodes some part, and package json cannot tell what that skips
	mayRound bool // some part is an interface, in which each number becomes a float64
	options  jsonv2.Options
}

var readings sync.Map // reflect.Type to reading

func readingOf(t reflect.Type) reading {
	if r, ok := readings.Load(t); ok {
		return r.(reading)
	}
	r := reading{isBinary: IsBinary(t), options: rejectSpellings}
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
		r.mayRound, r.options = true, rejectDuplicates // that selects a faster decoder for interfaces
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		r.maySkip = r.maySkip || decodesJSON(reflect.PointerTo(t))
		r.add(t.Elem(), seen)
	case reflect.Struct:
		r.maySkip = r.maySkip || decodesJSON(reflect.PointerTo(t))
		if s := shapeOf(t); !s.isOpaque {
			for _, f := range s.fields {
				r.addField(t.Field(f.index), seen)
			}
		}
	}
}

func (r *reading) addField(f reflect.StructField, seen map[reflect.Type]bool) {
	if options := strings.Split(f.Tag.Get("json"), ",")[1:]; slices.Contains(options, "embed") || slices.Contains(options, "case:ignore") {
		r.options = rejectDuplicates
	}
	r.add(f.Type, seen)
}
