package cluster

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"time"
)

// rawPrefix precedes the bytes of a []byte in a value of type any. No JSON text
// begins with it.
const rawPrefix = "\x00"

// encode returns the bytes that are stored and sent for a value. If T is []byte
// or string, they remain unchanged. Types with MarshalBinary and
// UnmarshalBinary use these methods. All other values become JSON. encode
// returns an error if decode would fail or return something else.
func encode[T any](v T) (string, error) { return encodeAt(&v) }

// decode is the reverse of encode. After an error it returns the zero value, not
// the fields that were decoded until then.
func decode[T any](data string) (T, error) {
	var v, zero T
	if err := decodeSafely(&v, data); err != nil {
		return zero, err
	}
	return v, nil
}

// decodeSafely is decodeTo for data from other members.
func decodeSafely(p any, data string) (err error) {
	defer func() {
		if reason := recover(); reason != nil { // the type's own method did not expect this data
			err = fmt.Errorf("panic while decoding: %v", reason)
		}
	}()
	return decodeTo(p, data)
}

// encodeAt implements encode for the value at p, a pointer.
func encodeAt(p any) (string, error) {
	switch p := p.(type) {
	case *string:
		return *p, nil
	case *[]byte:
		return string(*p), nil
	case *any:
		if b, ok := (*p).([]byte); ok {
			return rawPrefix + string(b), nil
		}
	}
	v := reflect.ValueOf(p).Elem()
	data, err := marshal(p, v)
	if err == nil {
		err = decodeTo(reflect.New(v.Type()).Interface(), data)
	}
	if err != nil {
		return "", fmt.Errorf("cluster: a value of type %T cannot be stored: %w", v.Interface(), err)
	}
	return data, nil
}

// marshal implements encode for types that are not sent unchanged. v is the
// value at p.
func marshal(p any, v reflect.Value) (string, error) {
	if isBinary(v.Type()) {
		m, ok := p.(encoding.BinaryMarshaler)
		if !ok {
			m = v.Interface().(encoding.BinaryMarshaler) // v is a pointer itself
		}
		b, err := m.MarshalBinary()
		return string(b), err
	}
	b, err := json.Marshal(p) // not v, so that methods with a pointer receiver are called
	if err == nil {
		err = checkJSON(v)
	}
	return string(b), err
}

// decodeTo implements decode. It stores the value at p, a pointer.
func decodeTo(p any, data string) error {
	switch p := p.(type) {
	case *string:
		*p = data
		return nil
	case *[]byte:
		*p = []byte(data)
		return nil
	case *any:
		if raw, ok := strings.CutPrefix(data, rawPrefix); ok {
			*p = []byte(raw)
			return nil
		}
	}
	v := reflect.ValueOf(p).Elem()
	if !isBinary(v.Type()) {
		return json.Unmarshal([]byte(data), p)
	}
	if u, ok := p.(encoding.BinaryUnmarshaler); ok {
		return u.UnmarshalBinary([]byte(data))
	}
	// The value is a pointer. Decode into a new value that it points to.
	v.Set(reflect.New(v.Type().Elem()))
	return v.Interface().(encoding.BinaryUnmarshaler).UnmarshalBinary([]byte(data))
}

var (
	marshaler   = reflect.TypeFor[encoding.BinaryMarshaler]()
	unmarshaler = reflect.TypeFor[encoding.BinaryUnmarshaler]()
)

// isBinary reports whether a type has the methods MarshalBinary and
// UnmarshalBinary. They may have a pointer receiver.
func isBinary(t reflect.Type) bool {
	if t.Kind() != reflect.Pointer {
		t = reflect.PointerTo(t) // it has the methods of t, and those with a pointer receiver
	}
	return t.Implements(marshaler) && t.Implements(unmarshaler)
}

// encodeBytes is like encode. If v is a []byte, it returns v.
func encodeBytes[T any](v T) ([]byte, error) {
	if b, ok := any(&v).(*[]byte); ok {
		return *b, nil
	}
	data, err := encode(v)
	return []byte(data), err
}

// decodeBytes is like decode. If T is []byte, it returns data.
func decodeBytes[T any](data []byte) (v T, err error) {
	if b, ok := any(&v).(*[]byte); ok {
		*b = data
		return v, nil
	}
	return decode[T](string(data))
}

// isShareable reports whether copies of a value cannot affect each other, so that
// it can be decoded once for all readers.
func isShareable(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface, reflect.Chan, reflect.Func, reflect.UnsafePointer:
		return false
	case reflect.Array:
		return isShareable(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			if !isShareable(t.Field(i).Type) {
				return t == reflect.TypeFor[time.Time]() // its Location never changes
			}
		}
	}
	return true
}
