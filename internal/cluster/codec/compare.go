package codec

// This file looks for the data of a value in its decoded copy. "was" is a part of the
// value, and "is" the same part of the copy: the zero Value if the copy lacks it. Both
// have the same type, except in an interface. There, the copy has the types that
// package json chooses, such as a map[string]any for a struct.
//
// A list of lossy types would never be complete. reflect.DeepEqual would refuse locks,
// caches and a time.Time, and a second encoding would lack the same fields as the first.
// A type's own pair of methods is trusted, because their rounding looks like a loss.

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"unicode/utf8"
)

// The reasons for which a part is refused.
var (
	errLost     = errors.New(`it would be lost: JSON omits it, for example because another field has its name; rename it, or tag it json:"-"`)
	errChanged  = errors.New("it would come back with another value")
	errOpaque   = errors.New(`the type has no exported fields, so its data would be lost; convert it, or tag its field json:"-"`)
	errReceiver = errors.New("in a map or an interface, package json does not call methods with a pointer receiver; use a pointer")
	errNotUTF8  = errors.New("the text is not valid UTF-8; use []byte")
	errBytes    = errors.New("a []byte in an interface would come back as a string")
	errRounded  = errors.New("a number in an interface would be rounded to a float64")
)

// comparison compares one value with its copy from JSON.
type comparison struct {
	data string // the JSON of the whole value
	scan scan   // of data

	// mayChange is true inside a type with a method that decodes it. That method
	// may change a field, for example to lower case, but must not empty it.
	mayChange bool

	isSecondCopy bool // see checkNamesakes; further copies would take exponential time

	key reflect.Value // saves an allocation for each key of a map
}

// compare returns an error unless is has the data of was, whose shape is s.
func (c *comparison) compare(was, is reflect.Value, s *shape) error {
	switch kind := was.Kind(); {
	case kind == reflect.Pointer || kind == reflect.Interface:
		return c.compareTarget(was, is)
	case !is.IsValid():
		return checkAbsent(was)
	case is.Kind() == reflect.Interface || is.Kind() == reflect.Pointer:
		return c.compare(was, is.Elem(), s)
	case s.encodes || s.decodes:
		return c.compareWithMethods(was, is, s)
	}
	return c.compareData(was, is, s)
}

// compareTarget compares what a pointer or an interface refers to.
func (c *comparison) compareTarget(was, is reflect.Value) error {
	if was.IsNil() {
		return nil
	}
	if is.Kind() == reflect.Pointer || is.Kind() == reflect.Interface {
		is = is.Elem()
	}
	if !is.IsValid() {
		return checkAbsent(was)
	}
	return c.compare(was.Elem(), is, shapeOf(was.Elem().Type()))
}

// checkAbsent returns an error unless null stands for was.
func checkAbsent(was reflect.Value) error {
	if !hasData(was) || isZeroByMethod(was) || jsonOf(was) == "null" {
		return nil
	}
	return errLost
}

// jsonOf returns the JSON of a part, or "" if it has none.
func jsonOf(v reflect.Value) string {
	if !v.CanInterface() {
		return ""
	}
	b, _ := json.Marshal(receiver(v))
	return string(b)
}

// compareData compares two values without regard to their methods.
func (c *comparison) compareData(was, is reflect.Value, s *shape) error {
	switch kind, t := was.Kind(), is.Type(); {
	case kind == reflect.Struct && (t == was.Type() || t == reflect.TypeFor[map[string]any]()):
		return c.compareStructs(was, is, s)
	case kind == reflect.Map && (t == was.Type() || t == reflect.TypeFor[map[string]any]()):
		return c.compareMaps(was, is)
	case (kind == reflect.Slice || kind == reflect.Array) && (t == was.Type() || t == reflect.TypeFor[[]any]()):
		return c.compareLists(was, is)
	case kind == reflect.Slice && is.Kind() == reflect.String:
		return errBytes
	case !hasData(was) || isSameScalar(was, is):
		return nil
	case was.Kind() == reflect.String && !utf8.ValidString(was.String()):
		return errNotUTF8
	case is.CanFloat() && !was.CanFloat():
		return errRounded
	}
	return c.difference(is)
}

// difference returns the error for data that has come back as something else.
func (c *comparison) difference(is reflect.Value) error {
	switch {
	case !hasData(is):
		return errLost
	case c.mayChange:
		return nil
	}
	return errChanged
}

// isSameScalar compares Booleans, numbers and strings. was is not zero.
func isSameScalar(was, is reflect.Value) bool {
	switch {
	case is.CanFloat():
		return isSameNumber(was, is.Float())
	case was.Kind() != is.Kind():
		return false
	case was.Kind() == reflect.String:
		return was.String() == is.String()
	case was.CanInt():
		return was.Int() == is.Int()
	case was.CanUint():
		return was.Uint() == is.Uint()
	}
	return was.Kind() == reflect.Bool && is.Bool()
}

func (c *comparison) compareStructs(was, is reflect.Value, s *shape) error {
	if s.isOpaque {
		return compareOpaque(was, is, s)
	}
	if s.hasNamesakes && is.Kind() == reflect.Map && !c.isSecondCopy {
		if err := checkNamesakes(was, s); err != nil {
			return err
		}
	}
	for _, f := range s.fields {
		if err := c.compareField(was.Field(f.index), is, f); err != nil {
			return inField(f.name, err)
		}
	}
	return nil
}

// checkNamesakes is for a struct in an interface. Only a second copy, with the struct's
// type, shows which of two fields with the same name JSON has kept.
func checkNamesakes(was reflect.Value, s *shape) error {
	if !was.CanInterface() {
		return nil // it is embedded, so the outer struct was checked
	}
	data, decoded, err := copyByJSON(was)
	if err != nil {
		return nil // no reader decodes this type
	}
	second := comparison{data: data, isSecondCopy: true}
	return second.compareStructs(was, decoded, s)
}

// compareOpaque compares structs of which JSON has no field.
func compareOpaque(was, is reflect.Value, s *shape) error {
	switch {
	case !hasData(was) || is.Kind() == reflect.Struct && hasData(is):
		return nil
	case s.encodes && !s.encodesByValue && !was.CanAddr():
		return fmt.Errorf("%v: %w", was.Type(), errReceiver)
	}
	return fmt.Errorf("%v: %w", was.Type(), errOpaque)
}

// compareField compares the field was with the same field in outer, the struct's copy.
func (c *comparison) compareField(was, outer reflect.Value, f field) error {
	if f.isOmitted(was) {
		return nil
	}
	is := outer
	switch {
	case outer.Kind() == reflect.Struct:
		is = outer.Field(f.index)
	case !f.isInline && outer.Kind() == reflect.Map:
		is = reflect.ValueOf(outer.Interface().(map[string]any)[f.key])
		if f.isQuoted && is.Kind() == reflect.String {
			is = unquoted(is, was.Type())
		}
	}
	if !f.isInline {
		return c.compare(was, is, shapeOf(was.Type()))
	}
	// Package json encodes the fields of an embedded struct, even if it has methods.
	if was = reflect.Indirect(was); !was.IsValid() {
		return nil
	}
	return c.compareStructs(was, reflect.Indirect(is), shapeOf(was.Type()))
}

// unquoted decodes the string that stands for a field with the option "string".
func unquoted(quoted reflect.Value, t reflect.Type) reflect.Value {
	p := reflect.New(t)
	if s := shapeOf(pointee(t)); s.encodes || json.Unmarshal([]byte(quoted.String()), p.Interface()) != nil {
		return quoted // the option does not apply to this type
	}
	return p.Elem()
}

func (c *comparison) compareLists(was, is reflect.Value) error {
	switch {
	case was.Len() == 0 || isSameBytes(was, is):
		return nil
	case was.Len() != is.Len():
		return c.difference(is)
	}
	s := shapeOf(was.Type().Elem())
	for i := range was.Len() {
		if err := c.compare(was.Index(i), is.Index(i), s); err != nil {
			return inElement(i, err)
		}
	}
	return nil
}

// isSameBytes is a faster way to compare lists of bytes.
func isSameBytes(was, is reflect.Value) bool {
	isBytes := func(v reflect.Value) bool {
		return v.Type().Elem().Kind() == reflect.Uint8 && (v.Kind() == reflect.Slice || v.CanAddr())
	}
	return isBytes(was) && isBytes(is) && bytes.Equal(was.Bytes(), is.Bytes())
}
