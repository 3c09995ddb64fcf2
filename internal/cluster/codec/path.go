package codec

// This file names the part of a value that an error is about.

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/memberlist/memberlist/internal/util/text"
)

// partError is an error about a part of a value.
type partError struct {
	steps []string // such as ".Name" and "[3]", from the part to the value
	err   error
}

func (e *partError) Error() string {
	var path strings.Builder
	for _, step := range slices.Backward(e.steps) {
		path.WriteString(step)
	}
	return fmt.Sprintf("%s: %v", strings.TrimPrefix(path.String(), "."), e.err)
}

func (e *partError) Unwrap() error { return e.err }

// in returns err for the value that contains the part.
func in(step string, err error) error {
	e, ok := err.(*partError)
	if !ok {
		e = &partError{err: err}
	}
	e.steps = append(e.steps, step)
	return e
}

func inField(name string, err error) error { return in("."+name, err) }

func inElement(i int, err error) error { return in(fmt.Sprintf("[%d]", i), err) }

// maxName is the length of the longest key that an error shows. Tokens are longer.
const maxName = 15

// inEntry is for the value of a key in a map of type t. A key is data, and can be a
// secret. Only in a map of interfaces, a short key is the name of a field.
func inEntry(t reflect.Type, key string, err error) error {
	if t.Elem().Kind() != reflect.Interface || len(key) > maxName {
		key = text.Hint(key)
	}
	return in(fmt.Sprintf("[%q]", key), err)
}

// maxDepth ends the search of locate in a cycle.
const maxDepth = 10

// locate adds to err, the error of copyByJSON for v, the innermost part that has an
// error by itself. Package json does not name it.
func locate(v reflect.Value, err error, depth int) error {
	s := shapeOf(v.Type())
	switch kind := v.Kind(); {
	case depth == 0:
	case s.mayInheritAppend && !errors.Is(err, errPanic):
		return cmp.Or(checkAppendText(v, s), err)
	case s.encodes || s.decodes:
		return locateEmbedded(v, err)
	case (kind == reflect.Pointer || kind == reflect.Interface) && !v.IsNil():
		if inner := failureOf(v.Elem(), depth-1); inner != nil {
			return inner
		}
	case kind == reflect.Struct && !s.isOpaque:
		for _, f := range s.fields {
			if f.isOmitted(v.Field(f.index)) {
				continue
			}
			if inner := failureOf(v.Field(f.index), depth-1); inner != nil {
				return inField(f.name, inner)
			}
		}
	case kind == reflect.Slice || kind == reflect.Array:
		for i := range v.Len() {
			if inner := failureOf(v.Index(i), depth-1); inner != nil {
				return inElement(i, inner)
			}
		}
	case kind == reflect.Map:
		for key, value := range v.Seq2() {
			if inner := failureOf(value, depth-1); inner != nil {
				return inEntry(v.Type(), nameOf(key), inner)
			}
		}
	}
	return err
}

// failureOf returns the located error of copyByJSON for a part, or nil.
func failureOf(v reflect.Value, depth int) error {
	if !v.CanInterface() { // an embedded struct of an unexported type
		return locate(v, nil, depth)
	}
	if _, _, err := copyByJSON(v); err != nil {
		return locate(v, err, depth)
	}
	return nil
}

var errEmbeddedPointer = errors.New("the struct has the methods of this embedded pointer, which is nil when a value is decoded; give the field a name")

// locateEmbedded names the embedded pointer that explains the panic of a method.
func locateEmbedded(v reflect.Value, err error) error {
	if v.Kind() != reflect.Struct || !errors.Is(err, errPanic) {
		return err
	}
	for _, f := range reflect.VisibleFields(v.Type()) {
		if f.Anonymous && f.Type.Kind() == reflect.Pointer && hasMethods(f.Type) {
			return inField(f.Name, fmt.Errorf("%w (%w)", errEmbeddedPointer, err))
		}
	}
	return err
}
