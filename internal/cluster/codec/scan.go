package codec

// This file finds the text and the numbers that JSON does not keep.

import (
	"bytes"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"
)

// scan remembers the answers to two questions about one JSON text.
type scan struct{ badText, longNumber answer }

type answer struct{ isKnown, is bool }

// hasBadText reports whether data has invalid UTF-8, or its replacement.
func (s *scan) hasBadText(data string) bool {
	if !s.badText.isKnown {
		s.badText = answer{true, strings.Contains(data, `\ufffd`) || strings.Contains(data, "\ufffd") || !utf8.ValidString(data)}
	}
	return s.badText.is
}

func (s *scan) hasLongNumber(data string) bool {
	if !s.longNumber.isKnown {
		s.longNumber = answer{true, hasLongNumber(data)}
	}
	return s.longNumber.is
}

// hasLongNumber reports whether valid JSON has a number that a float64 does not keep.
func hasLongNumber(data string) bool { return !allNumbers(data, fitsFloat) }

// allNumbers reports whether f is true for all numbers in valid JSON. f gets no sign.
func allNumbers(data string, f func(number string) bool) bool {
	for i := 0; i < len(data); i++ {
		switch start := i; {
		case data[i] == '"':
			for i++; data[i] != '"'; i++ {
				if data[i] == '\\' {
					i++
				}
			}
		case '0' <= data[i] && data[i] <= '9':
			for i < len(data) && data[i] != ',' && data[i] != ']' && data[i] != '}' {
				i++
			}
			if !f(data[start:i]) {
				return false
			}
		}
	}
	return true
}

// isSameNumber reports whether f is the copy of was, which is not zero.
func isSameNumber(was reflect.Value, f float64) bool {
	switch {
	case was.CanFloat():
		return f != 0 // JSON rounds none, but a method around it may
	case was.CanInt():
		return f < 1<<63 && int64(f) == was.Int()
	case was.CanUint():
		return f < 1<<64 && uint64(f) == was.Uint()
	}
	number := was.String() // a json.Number
	parsed, err := strconv.ParseFloat(number, 64)
	return err == nil && parsed == f && fitsFloat(number)
}

// floatDigits is the number of decimal digits that a float64 always keeps.
const floatDigits = 15

// fitsFloat reports whether a float64 keeps all digits of a JSON number.
func fitsFloat(number string) bool {
	if len(number) <= floatDigits && !strings.ContainsAny(number, "eE") {
		return true
	}
	f, err := strconv.ParseFloat(number, 64)
	digits := significand(append(make([]byte, 0, 32), number...))
	if strings.ContainsAny(number, ".eE") { // the zeros at an integer's end must be exact
		digits = bytes.TrimRight(digits, "0")
	}
	return err == nil && bytes.Equal(digits, significand(strconv.AppendFloat(make([]byte, 0, 32), f, 'e', len(digits)-1, 64)))
}

// keepsDigits reports whether a JSON number has the same digits after it was decoded
// as a float64, and encoded again. That is not so for 2^60, although it fits.
func keepsDigits(number string) bool {
	if len(number) <= floatDigits && !strings.ContainsAny(number, "eE") {
		return true
	}
	f, err := strconv.ParseFloat(number, 64)
	was := significand(append(make([]byte, 0, 32), number...))
	is := significand(strconv.AppendFloat(make([]byte, 0, 32), f, 'e', -1, 64))
	return err == nil && bytes.Equal(bytes.TrimRight(was, "0"), is)
}

// significand reduces a number to its digits, without leading zeros and exponent.
func significand(number []byte) []byte {
	digits := number[:0]
	for _, c := range number {
		switch {
		case c == 'e' || c == 'E':
			return digits
		case '1' <= c && c <= '9' || c == '0' && len(digits) > 0:
			digits = append(digits, c)
		}
	}
	return digits
}
