package codec

import (
	"encoding"
	"errors"
	"reflect"
	"strconv"
	"unicode/utf8"
)

var (
	errKeys    = errors.New("two keys would come back as one")
	errKeyType = errors.New("a key in an interface would come back as a string")
)

func (c *comparison) compareMaps(was, is reflect.Value) error {
	if was.Len() == 0 {
		return nil
	}
	if is.Len() == 0 {
		return errLost
	}
	if err := checkKeys(was); err != nil {
		return err
	}
	if was.Type() == is.Type() && was.Len() == is.Len() && isScalar(was.Type().Elem()) && !c.scan.hasBadText(c.data) {
		return nil // nothing else can happen to such entries
	}
	if object, ok := was.Interface().(map[string]any); ok {
		return c.compareObjects(object, is.Interface().(map[string]any))
	}
	s, copied := shapeOf(was.Type().Elem()), entries{m: is}
	keysMayChange := c.mayChange || shapeOf(was.Type().Key()).decodes
	var entry reflect.MapIter
	for entry.Reset(was); entry.Next(); {
		if !c.key.IsValid() || c.key.Type() != was.Type().Key() {
			c.key = reflect.New(was.Type().Key()).Elem()
		}
		c.key.SetIterKey(&entry)
		value, err := copied.find(c.key)
		if err == nil && (value.IsValid() || !keysMayChange) {
			err = c.compare(entry.Value(), value, s)
		}
		if err != nil {
			return inEntry(was.Type(), nameOf(entry.Key()), err)
		}
	}
	if is.Len() < was.Len() && !c.mayChange {
		return errKeys
	}
	return nil
}

// checkKeys returns an error if JSON drops the type of a map's key, or a part of its text.
func checkKeys(m reflect.Value) error {
	switch t := m.Type().Key(); {
	case t.Kind() == reflect.Interface && t.NumMethod() == 0:
		for key := range m.Seq() {
			if _, ok := key.Interface().(string); !ok {
				return errKeyType
			}
		}
	case pointee(t).Kind() == reflect.Struct && shapeOf(pointee(t)).mayInheritAppend:
		for key := range m.Seq() {
			if key = reflect.Indirect(key); !key.IsValid() {
				continue
			}
			if err := compareTexts(key); err != nil {
				return err
			}
		}
	}
	return nil
}

// isScalar reports whether t is a Boolean, a number or a string, without methods for JSON.
func isScalar(t reflect.Type) bool {
	s := shapeOf(t)
	return (t.Kind() <= reflect.Float64 || t.Kind() == reflect.String) && !s.encodes && !s.decodes
}

// compareObjects is compareMaps for the usual type of documents, without allocations.
func (c *comparison) compareObjects(was, is map[string]any) error {
	for key, value := range was {
		copied, ok := is[key]
		var err error
		switch v := reflect.ValueOf(value); {
		case !ok && !utf8.ValidString(key):
			err = errNotUTF8
		case v.IsValid() && (ok || !c.mayChange):
			err = c.compare(v, reflect.ValueOf(copied), shapeOf(v.Type()))
		}
		if err != nil {
			return inEntry(reflect.TypeOf(was), key, err)
		}
	}
	return nil
}

// entries finds values in the copy of a map.
type entries struct {
	m      reflect.Value
	byName map[string]reflect.Value // nil until it is needed
}

// find returns the value for a key of the original map, or the zero Value.
func (e *entries) find(key reflect.Value) (reflect.Value, error) {
	object, isObject := e.m.Interface().(map[string]any)
	if !isObject {
		if v := e.m.MapIndex(key); v.IsValid() {
			return v, nil
		}
	}
	name := nameOf(key)
	switch {
	case !utf8.ValidString(name):
		return reflect.Value{}, errNotUTF8
	case isObject:
		return reflect.ValueOf(object[name]), nil
	case e.byName == nil: // == tells some keys from their copies, such as a time.Time
		e.byName = make(map[string]reflect.Value, e.m.Len())
		for entry := e.m.MapRange(); entry.Next(); {
			e.byName[nameOf(entry.Key())] = entry.Value()
		}
	}
	return e.byName[name], nil
}

// nameOf returns the name that a key has in JSON.
func nameOf(key reflect.Value) string {
	if key.Kind() == reflect.String {
		return key.String()
	}
	if key.Kind() == reflect.Interface && key.Elem().Kind() == reflect.String {
		return key.Elem().String()
	}
	if shapeOf(key.Type()).encodesByValue || !key.CanInt() && !key.CanUint() {
		if m, ok := key.Interface().(encoding.TextMarshaler); ok {
			text, _ := m.MarshalText() // it has succeeded for json.Marshal
			return string(text)
		}
	}
	switch {
	case key.CanInt():
		return strconv.FormatInt(key.Int(), 10)
	case key.CanUint():
		return strconv.FormatUint(key.Uint(), 10)
	}
	return ""
}
