package engine

// This file detects that a program has assigned a value to a field.

import (
	"bytes"
	"slices"
)

// MaxAssignedFields is the maximum length of AssignedFields. The oldest field
// is removed first. A program assigns to a recent result of LocalNode, and each
// field keeps its Node in memory.
const MaxAssignedFields = 8

// AssignedFields are fields to which the program may assign values. They must not be read
// while it does so.
type AssignedFields []assignedField

type assignedField struct {
	at   *[]byte
	last []byte // the value when the field was last read
}

// Add adds a field unless the list contains it. value is the value that the
// program did not assign.
func (f *AssignedFields) Add(at *[]byte, value []byte) {
	if slices.ContainsFunc(*f, func(known assignedField) bool { return known.at == at }) {
		return
	}
	if len(*f) == MaxAssignedFields {
		*f = slices.Delete(*f, 0, 1)
	}
	*f = append(*f, assignedField{at, value})
}

// Assigned returns a copy of the value that was assigned to one of the fields
// since the last call, or nil.
func (f AssignedFields) Assigned() (value []byte) {
	for i := range f {
		if current := *f[i].at; !bytes.Equal(current, f[i].last) {
			value = append([]byte{}, current...)
			f[i].last = value
		}
	}
	return value
}
