// Package codec encodes the values of maps, topics and queries: with their methods
// MarshalBinary and UnmarshalBinary, or else as JSON.
//
// Both can lose data without an error. So [Marshal] has one rule: it decodes what it
// has encoded, and all data of the value must be in that copy. shape.go says what the
// data of a value is, and compare.go looks for it in the copy.
//
// An update must also keep the fields that its type does not know: unknown.go finds
// them, and merge.go adds them to the result.
package codec

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
)

// IsBinary reports whether a type is encoded with MarshalBinary and UnmarshalBinary.
// They may have a pointer receiver.
func IsBinary(t reflect.Type) bool { return shapeOf(t).isBinary }

// Marshal encodes the value at p, a pointer. If Unmarshal would fail, or return a
// value that lacks some of its data, the error names that part.
func Marshal(p any) (data string, err error) {
	defer recoverAs(&err) // the comparison calls methods of the value, too
	v := reflect.ValueOf(p).Elem()
	s := shapeOf(v.Type())
	if s.isBinary {
		return marshalBinary(v)
	}
	data, decoded, err := copyByJSON(v)
	if err != nil {
		return "", locate(v, err, maxDepth)
	}
	c := comparison{data: data}
	return data, c.compare(v, decoded, s)
}

// Unmarshal decodes data into the value at p, a pointer.
func Unmarshal(p any, data string) (err error) {
	defer recoverAs(&err)
	v := reflect.ValueOf(p).Elem()
	_, hasMethod := p.(encoding.BinaryUnmarshaler) // faster than IsBinary, and each Get asks
	if !hasMethod && v.Kind() != reflect.Pointer || !IsBinary(v.Type()) {
		return json.Unmarshal(migrate(data, v.Type()), p)
	}
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
	}
	return receiver(v).(encoding.BinaryUnmarshaler).UnmarshalBinary([]byte(data))
}

var errNil = errors.New("a nil pointer has no form in MarshalBinary; put it into a struct")

// marshalBinary implements Marshal for a type with MarshalBinary.
func marshalBinary(v reflect.Value) (string, error) {
	if v.Kind() == reflect.Pointer && v.IsNil() {
		return "", errNil
	}
	data, decoded, err := copyByBinary(v)
	if err != nil {
		return "", locateEmbedded(reflect.Indirect(v), err)
	}
	return data, compareInherited(reflect.Indirect(v), reflect.Indirect(decoded))
}

// copyByBinary returns the result of MarshalBinary, and the value that it decodes to.
func copyByBinary(v reflect.Value) (data string, decoded reflect.Value, err error) {
	defer recoverAs(&err)
	b, err := receiver(v).(encoding.BinaryMarshaler).MarshalBinary()
	if err != nil {
		return "", decoded, err
	}
	data, p := string(b), reflect.New(v.Type())
	return data, p.Elem(), Unmarshal(p.Interface(), data)
}

// copyByJSON returns the JSON of a value, and the value that it decodes to.
func copyByJSON(v reflect.Value) (data string, decoded reflect.Value, err error) {
	defer recoverAs(&err)
	b, err := json.Marshal(receiver(v))
	if err != nil {
		return "", decoded, err
	}
	data, p := string(b), reflect.New(v.Type())
	return data, p.Elem(), json.Unmarshal(b, p.Interface())
}

// receiver returns v with all methods that package json would call. Those with a
// pointer receiver need an address, which a value in a map or an interface lacks.
func receiver(v reflect.Value) any {
	if v.CanAddr() && v.Kind() != reflect.Pointer {
		v = v.Addr()
	}
	return v.Interface()
}

var errPanic = errors.New("a method of the type panics")

// recoverAs turns a panic into an error. It must be deferred.
func recoverAs(err *error) {
	if reason := recover(); reason != nil {
		*err = fmt.Errorf("%w: %v", errPanic, reason)
	}
}
