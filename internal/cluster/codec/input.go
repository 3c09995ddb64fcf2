package codec

// This file checks JSON that a person has written. Package json skips an unknown field,
// and a null where the type has none, so a typo would store a zero.

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

var (
	errUnknown = errors.New("the type has no such field")
	errNull    = errors.New("the type has no null")
)

// CheckInput returns an error if the JSON in data does not decode as a t, or if
// decoding skips a part of it.
func CheckInput(t reflect.Type, data string) (err error) {
	defer recoverAs(&err)
	p := reflect.New(t)
	if err := Unmarshal(p.Interface(), data); err != nil {
		return err
	}
	c := inputCheck{document: parse(data), decoded: p, known: make(map[knownField]bool)}
	return c.check(c.document, parse(jsonOf(p)), t)
}

// inputCheck compares a document with the JSON of the value that it decodes to.
type inputCheck struct {
	document any
	decoded  reflect.Value // a pointer
	known    map[knownField]bool
}

// knownField is a field that a probe has shown to be read.
type knownField struct {
	in  reflect.Type
	key string
}

// maxProbes limits how often a document is decoded again.
const maxProbes = 500

// absent stands for a part that the JSON of the decoded value lacks.
type absent struct{}

// parse returns JSON as a tree of the types for an interface, with exact numbers.
func parse(data string) (tree any) {
	decoder := json.NewDecoder(strings.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&tree) != nil {
		return absent{}
	}
	return tree
}

// check checks a part of the document. out is the same part after decoding and encoding.
// t is its type, or nil if only a method knows that.
func (c *inputCheck) check(part, out any, t reflect.Type) error {
	if part == nil {
		return checkNull(out, t)
	}
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch part := part.(type) {
	case map[string]any:
		object, _ := out.(map[string]any)
		return c.checkObject(part, object, t)
	case []any:
		list, _ := out.([]any)
		return c.checkList(part, list, t)
	}
	return nil
}

func checkNull(out any, t reflect.Type) error {
	nullable := []reflect.Kind{reflect.Pointer, reflect.Interface, reflect.Slice, reflect.Map}
	switch {
	case out == nil || t != nil && slices.Contains(nullable, t.Kind()):
		return nil
	case out == absent{} && (t == nil || jsonOf(reflect.New(t)) == "null"):
		return nil
	}
	return errNull
}

func (c *inputCheck) checkList(list, out []any, t reflect.Type) error {
	var elem reflect.Type
	if t != nil && (t.Kind() == reflect.Slice || t.Kind() == reflect.Array) && !shapeOf(t).decodes {
		elem = t.Elem()
		if t.Kind() == reflect.Array && len(list) > t.Len() {
			return fmt.Errorf("the list has %d elements, and the type %d", len(list), t.Len())
		}
	}
	for i, part := range list {
		var same any = absent{}
		if len(out) == len(list) {
			same = out[i]
		}
		if err := c.check(part, same, elem); err != nil {
			return inElement(i, err)
		}
	}
	return nil
}

func (c *inputCheck) checkObject(object, out map[string]any, t reflect.Type) error {
	isMap := t != nil && t.Kind() == reflect.Map && !shapeOf(t).decodes
	for _, key := range slices.Sorted(maps.Keys(object)) {
		same, isKept := out[key]
		if !isKept {
			same = absent{}
		}
		var err error
		switch {
		case isMap:
			err = c.check(object[key], same, t.Elem())
		case !isKept && c.isSkipped(object, key, t):
			err = errUnknown
		default:
			err = c.check(object[key], same, typeOfField(t, key))
		}
		if err != nil {
			return inField(key, err) // whoever gets this error has written the key
		}
	}
	return nil
}

// isSkipped reports whether decoding ignores a key of an object, whose type is t. It
// tries another value there. Unlike json.Decoder.DisallowUnknownFields, that also works
// inside a type's UnmarshalJSON.
func (c *inputCheck) isSkipped(object map[string]any, key string, t reflect.Type) bool {
	if c.known[knownField{t, key}] || len(c.known) == maxProbes {
		return false
	}
	c.known[knownField{t, key}] = true
	value := object[key]
	object[key] = json.RawMessage(`[{"probe":[]}]`)
	probe, _ := json.Marshal(c.document) // it was parsed from JSON
	object[key] = value
	p := reflect.New(c.decoded.Type().Elem())
	return Unmarshal(p.Interface(), string(probe)) == nil && jsonOf(p) == jsonOf(c.decoded)
}

// typeOfField returns the type of the field that a key is decoded into, or nil.
func typeOfField(t reflect.Type, key string) (found reflect.Type) {
	if t == nil || t.Kind() != reflect.Struct {
		return nil
	}
	for _, f := range reflect.VisibleFields(t) {
		switch field := newField(t, f); {
		case !f.IsExported() || field.isInline || f.Tag.Get("json") == "-":
		case field.key == key:
			return f.Type
		case found == nil && strings.EqualFold(field.key, key):
			found = f.Type
		}
	}
	return found
}
