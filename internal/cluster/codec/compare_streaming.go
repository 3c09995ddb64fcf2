package codec

// This file checks what MarshalJSONTo can do, and MarshalJSON cannot: it can decline a
// value, hide a struct's other methods, and leave the quoting of text to package json.

import (
	"bytes"
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"
)

var errBypassed = errors.New("package json calls the MarshalJSONTo of an embedded field instead of the type's own method; name the embedded field, or give the type its own MarshalJSONTo")

// isStreamed reports whether package json encodes v with MarshalJSONTo.
func isStreamed(v reflect.Value) bool {
	m, ok := receiver(v).(jsonv2.MarshalerTo)
	return ok && !errors.Is(m.MarshalJSONTo(jsontext.NewEncoder(io.Discard, json.DefaultOptionsV1())), errors.ErrUnsupported)
}

// streamsUTF8 reports whether all text that MarshalJSONTo writes is valid UTF-8.
func streamsUTF8(v reflect.Value) bool {
	return jsonv2.MarshalWrite(io.Discard, receiver(v), json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(false)) == nil
}

// mayInheritStreaming computes shape.mayInheritStreaming.
func mayInheritStreaming(t reflect.Type) bool {
	if p := reflect.PointerTo(t); !implements[jsonv2.MarshalerTo](p) || !returnsEncoding(p) {
		return false
	}
	for f := range t.Fields() {
		if f.Anonymous && implements[jsonv2.MarshalerTo](reflect.PointerTo(pointee(f.Type))) {
			return true
		}
	}
	return false
}

// checkBypassed returns an error if the MarshalJSON or MarshalText of was has data that
// its MarshalJSONTo omits. The shape of was is s.
func checkBypassed(was reflect.Value, s *shape) error {
	if !s.mayInheritStreaming || !was.CanInterface() {
		return nil
	}
	_, decoded, err := copyByJSON(was)
	if err != nil || bytes.Equal(returnedEncoding(was), returnedEncoding(decoded)) {
		return nil // after an error, was is in an interface, and no reader decodes its type
	}
	return fmt.Errorf("%v: %w", was.Type(), errBypassed)
}

// returnedEncoding returns the result of MarshalJSON, or else of MarshalText, or nil
// after an error.
func returnedEncoding(v reflect.Value) (b []byte) {
	switch m := addressOf(v).(type) {
	case json.Marshaler:
		b, _ = m.MarshalJSON()
	case encoding.TextMarshaler:
		b, _ = m.MarshalText()
	}
	return b
}
