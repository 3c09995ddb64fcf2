package codec

// This file compares types with methods for their encoding. What a type's own pair of
// methods rounds or omits is its business. But it must be called, it must not be that
// of an embedded field, and JSON must keep its output.

import (
	"bytes"
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"unicode/utf8"
)

var (
	errInherited = errors.New(`it would be lost, because the struct has the methods of an embedded field; name the embedded field, or tag the lost one json:"-"`)
	errAppend    = errors.New("package json calls the AppendText of an embedded field instead of the type's MarshalText; name the embedded field, or give the type its own AppendText")
)

// compareWithMethods compares a type that has a method for JSON or text.
func (c *comparison) compareWithMethods(was, is reflect.Value, s *shape) error {
	if err := checkAppendText(was, s); err != nil {
		return err
	}
	isCalled, isTyped := s.encodesByValue || s.encodes && was.CanAddr(), was.Type() == is.Type()
	if s.onlyStreams && was.CanInterface() {
		isCalled = isStreamed(was)
	}
	switch {
	case !isCalled && isTyped && s.decodes:
		mayChange := c.mayChange
		defer func() { c.mayChange = mayChange }()
		c.mayChange = true
		return c.compareData(was, is, s)
	case !isCalled || isTyped && !s.decodes && !was.CanFloat():
		return c.compareData(was, is, s)
	}
	if err := c.checkOutput(was, isTyped); err != nil {
		return err
	}
	if err := checkBypassed(was, s); err != nil {
		return err
	}
	switch {
	case isTyped && is.IsZero() && !s.mayInherit && isEmptied(was, is):
		return errLost
	case isTyped:
		return compareInherited(was, is)
	case s.mayInherit:
		return checkInherited(was)
	}
	return nil
}

// checkAppendText returns an error if JSON has bypassed the MarshalText of was, whose
// shape is s.
func checkAppendText(was reflect.Value, s *shape) error {
	if !s.mayInheritAppend || !was.CanInterface() {
		return nil
	}
	if _, ok := receiver(was).(json.Marshaler); ok || isStreamed(was) {
		return nil // neither method for text is called
	}
	return compareTexts(was)
}

// compareTexts returns an error if the two methods for the text of v disagree. The shape
// of v must have mayInheritAppend.
func compareTexts(v reflect.Value) error {
	m := addressOf(v).(textMethods)
	marshaled, _ := m.MarshalText() // after an error, the texts differ
	if appended, _ := m.AppendText(nil); !bytes.Equal(appended, marshaled) {
		return fmt.Errorf("%v: %w", v.Type(), errAppend)
	}
	return nil
}

// addressOf returns a pointer to v, or to a copy if v has no address. A value that has
// one may hold a lock, so it must not be copied.
func addressOf(v reflect.Value) any {
	if !v.CanAddr() {
		copied := reflect.New(v.Type()).Elem()
		copied.Set(v)
		v = copied
	}
	return v.Addr().Interface()
}

// checkOutput returns an error if JSON alters the output of the method that encodes
// was. It calls the method again only if the whole JSON has a trace of that.
func (c *comparison) checkOutput(was reflect.Value, isTyped bool) error {
	if !was.CanInterface() {
		return nil
	}
	if c.scan.hasBadText(c.data) && !isUTF8(was, isTyped) {
		return errNotUTF8
	}
	if !isTyped && c.scan.hasLongNumber(c.data) && hasLongNumber(jsonOf(was)) {
		return errRounded
	}
	return nil
}

// isUTF8 reports whether the output of a method is valid UTF-8 where it has to be.
func isUTF8(was reflect.Value, isTyped bool) bool {
	switch m := receiver(was).(type) {
	case jsonv2.MarshalerTo:
		return streamsUTF8(was)
	case json.Marshaler:
		return isTyped || utf8.ValidString(jsonOf(was)) // UnmarshalJSON gets the same bytes
	case encoding.TextMarshaler:
		text, _ := m.MarshalText() // it has succeeded for json.Marshal
		return utf8.Valid(text)
	}
	return true
}

// isEmptied reports whether was has data, and its copy has none. A type's methods may
// say that was is only another form of the zero value.
func isEmptied(was, is reflect.Value) bool {
	if hasData(is) || !hasData(was) || isZeroByMethod(was) {
		return false
	}
	return !shapeOf(was.Type()).encodes || jsonOf(was) != jsonOf(is)
}

// isZeroByMethod reports whether a type that encodes itself calls v zero, as time.Time
// does with the zero time in any zone.
func isZeroByMethod(v reflect.Value) bool {
	if !shapeOf(pointee(v.Type())).encodes || !v.CanInterface() {
		return false
	}
	z, ok := receiver(v).(interface{ IsZero() bool })
	return ok && z.IsZero()
}

// compareInherited compares structs that were copied by their methods. If those belong
// to an embedded field, the other fields come back empty.
func compareInherited(was, is reflect.Value) error {
	s := shapeOf(was.Type())
	if !s.mayInherit {
		return nil
	}
	for _, f := range s.fields {
		a, b := was.Field(f.index), is.Field(f.index)
		var err error
		if inner := reflect.Indirect(a); f.isInline && inner.IsValid() && reflect.Indirect(b).IsValid() {
			err = compareInherited(inner, reflect.Indirect(b))
		}
		if err == nil && isEmptied(a, b) {
			err = errInherited
		}
		if err != nil {
			return inField(f.name, err)
		}
	}
	return nil
}

// checkInherited is compareInherited in an interface, where the copy has no fields to
// compare. It makes another copy, with the type of was.
func checkInherited(was reflect.Value) error {
	data, decoded, err := copyByJSON(was)
	switch {
	case err == nil:
		return compareInherited(was, decoded)
	case errors.Is(err, errPanic):
		return locateEmbedded(was, err)
	}
	// No method decodes the struct, so only its JSON tells whose method has encoded it.
	for f, embedded := range was.Fields() {
		if f.Anonymous && jsonOf(embedded) == data {
			decoded.SetZero()
			decoded.Field(f.Index[0]).Set(embedded)
			return compareInherited(was, decoded)
		}
	}
	return nil
}
