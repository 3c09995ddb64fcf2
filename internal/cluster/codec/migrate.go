package codec

// This file reads values that were stored with Go 1.26. Its package json ignored the
// name in a tag if that had a character such as ° or €, and used the field's name. Go
// 1.27 obeys the tag, so it would leave such a field empty, without an error.

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode"
)

// wasIgnored reports whether Go 1.26 ignored the name in a tag.
func wasIgnored(name string) bool {
	return strings.ContainsFunc(name, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("!#$%&()*+-./:;<=>?@[]^_{|}~ ", r)
	})
}

// askKey returns the name that package json gives to an exported field. It can differ
// from the name in the tag, which may be malformed.
func askKey(fieldName, tagName string) string {
	f := reflect.StructField{Name: fieldName, Type: reflect.TypeFor[int](), Tag: reflect.StructTag(fmt.Sprintf("json:%q", tagName))}
	object, _ := parse(jsonOf(reflect.New(reflect.StructOf([]reflect.StructField{f})))).(map[string]any)
	for key := range object {
		return key
	}
	return fieldName
}

// migrate returns data with the current names of the fields of t.
func migrate(data string, t reflect.Type) []byte {
	if hasRenamedField(t) && json.Valid([]byte(data)) {
		if tree := parse(data); addKeys(tree, t) {
			migrated, _ := json.Marshal(tree) // it was parsed from JSON
			return migrated
		}
	}
	return []byte(data)
}

var renamedTypes sync.Map // reflect.Type to the result of hasRenamedField

// hasRenamedField reports whether t contains, at any depth, a field that Go 1.26 stored
// under another name.
func hasRenamedField(t reflect.Type) bool {
	has, ok := renamedTypes.Load(t)
	if !ok {
		has = findsRenamedField(t, make(map[reflect.Type]bool))
		renamedTypes.Store(t, has)
	}
	return has.(bool)
}

func findsRenamedField(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return findsRenamedField(t.Elem(), seen)
	}
	return slices.ContainsFunc(shapeOf(t).fields, func(f field) bool {
		return f.isRenamed || findsRenamedField(t.Field(f.index).Type, seen)
	})
}

// addKeys gives each renamed field in tree its current name, too, and reports whether
// there was one. The former name stays, because a type's UnmarshalJSON may read it.
func addKeys(tree any, t reflect.Type) (hasAdded bool) {
	object, _ := tree.(map[string]any)
	list, _ := tree.([]any)
	switch t.Kind() {
	case reflect.Pointer:
		return tree != nil && addKeys(tree, t.Elem())
	case reflect.Slice, reflect.Array:
		for _, element := range list {
			hasAdded = addKeys(element, t.Elem()) || hasAdded
		}
	case reflect.Map:
		for _, value := range object {
			hasAdded = addKeys(value, t.Elem()) || hasAdded
		}
	case reflect.Struct:
		return object != nil && addFieldKeys(object, t, keysOf(t))
	}
	return hasAdded
}

// addFieldKeys is addKeys for a struct. keys has the current names of all fields in
// the object, which includes those of the structs that embed t.
func addFieldKeys(object map[string]any, t reflect.Type, keys []string) (hasAdded bool) {
	for _, f := range shapeOf(t).fields {
		fieldType := t.Field(f.index).Type
		if f.isInline {
			hasAdded = addFieldKeys(object, pointee(fieldType), keys) || hasAdded
			continue
		}
		_, hasKey := object[f.key]
		if value, ok := object[f.name]; ok && f.isRenamed && !hasKey && !slices.Contains(keys, f.name) {
			object[f.key], hasAdded = value, true
		}
		hasAdded = addKeys(object[f.key], fieldType) || hasAdded
	}
	return hasAdded
}
