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
	isInData := func(key string) bool { return strings.Contains(data, key) }
	if slices.ContainsFunc(formerKeysOf(t), isInData) && json.Valid([]byte(data)) {
		if tree := parse(data); addKeys(tree, t) {
			migrated, _ := json.Marshal(tree) // it was parsed from JSON
			return migrated
		}
	}
	return []byte(data)
}

var formerKeys sync.Map // reflect.Type to the result of formerKeysOf

// formerKeysOf returns the former names of the renamed fields at any depth of t, in quotes.
func formerKeysOf(t reflect.Type) []string {
	keys, ok := formerKeys.Load(t)
	if !ok {
		keys = findFormerKeys(t, make(map[reflect.Type]bool))
		formerKeys.Store(t, keys)
	}
	return keys.([]string)
}

func findFormerKeys(t reflect.Type, seen map[reflect.Type]bool) (keys []string) {
	if seen[t] {
		return nil
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return findFormerKeys(t.Elem(), seen)
	}
	for _, f := range shapeOf(t).fields {
		if f.isRenamed {
			keys = append(keys, `"`+f.name+`"`)
		}
		keys = append(keys, findFormerKeys(t.Field(f.index).Type, seen)...)
	}
	return keys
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
		return object != nil && addFieldKeys(object, t, shapeOf(t).keys)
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
