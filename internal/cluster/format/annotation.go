package format

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

const (
	// MaxAnnotation is the length of the longest annotation. Encoded, it takes less than half
	// of entries.MaxValue.
	MaxAnnotation = 256 << 10
	// annotationPart is the number of bytes in one pair. A further bit marks their start.
	annotationPart = 7
	// sameAnnotation is the number in a pair that confirms the annotation of earlier records.
	sameAnnotation = 0
)

// Annotation is data that only package cluster interprets. It describes the stored
// maps, and so is valid only if the latest write contains or confirms it.
type Annotation struct {
	Data    string // "" if there is none
	IsKnown bool   // the earlier records have it
}

// appendTo appends the annotation to the value of an origin record. It has the form of
// Map.Forgotten for originID, which releases without annotations skip.
func (m Annotation) appendTo(value []byte) []byte {
	if m.Data != "" && m.IsKnown {
		return binary.AppendUvarint(AppendID(value, originID), sameAnnotation)
	}
	for part := range slices.Chunk([]byte(m.Data), annotationPart) {
		number := uint64(1)
		for _, b := range part {
			number = number<<8 | uint64(b)
		}
		value = binary.AppendUvarint(AppendID(value, originID), number)
	}
	return value
}

// decodeAnnotation returns the annotation after a write whose pairs have these numbers.
func decodeAnnotation(before string, numbers []uint64) string {
	var data []byte
	for _, number := range numbers {
		if number == sameAnnotation {
			return before
		}
		for i := (bits.Len64(number)-1)/8 - 1; i >= 0; i-- {
			data = append(data, byte(number>>(8*i)))
		}
	}
	return string(data)
}
