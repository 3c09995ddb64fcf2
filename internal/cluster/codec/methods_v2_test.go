package codec_test

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"strings"
	"testing"
)

// streamed has only the methods of encoding/json/v2.
type streamed[T any] struct{ v T }

func (s streamed[T]) MarshalJSONTo(e *jsontext.Encoder) error { return jsonv2.MarshalEncode(e, s.v) }

func (s *streamed[T]) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return jsonv2.UnmarshalDecode(d, &s.v)
}

// bypassed has its own MarshalJSON, but package json prefers the inherited MarshalJSONTo.
type bypassed struct {
	streamed[int]
	currency string
}

func (b bypassed) MarshalJSON() ([]byte, error) { return json.Marshal([]any{b.v, b.currency}) }

// grade is an enumeration that is stored by name.
type grade int

func (g grade) MarshalJSONTo(e *jsontext.Encoder) error {
	return e.WriteToken(jsontext.String(strings.Repeat("*", int(g))))
}

func (g *grade) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	name, err := d.ReadToken()
	if err == nil {
		*g = grade(len(name.String()))
	}
	return err
}

// declining leaves its encoding to package json.
type declining[T any] struct{ Field T }

func (declining[T]) MarshalJSONTo(*jsontext.Encoder) error      { return errors.ErrUnsupported }
func (*declining[T]) UnmarshalJSONFrom(*jsontext.Decoder) error { return errors.ErrUnsupported }

func TestLossByStreamingMethodsIsRefused(t *testing.T) {
	for _, c := range []struct {
		what, want string
		errs       map[string]error
	}{
		{"beside an embedded type", "Unit", everywhere(struct {
			streamed[int]
			Unit string
		}{streamed[int]{5}, "kg"})},
		{"beside an embedded number", "Unit", everywhere(struct {
			json.Number
			Unit string
		}{"5", "kg"})},
		{"an own method that is not called", "MarshalJSONTo", everywhere(bypassed{streamed[int]{5}, "EUR"})},
		{"invalid text", "UTF-8", everywhere(streamed[string]{"a\xff"})},
		{"a long integer in an interface", "rounded", everywhere(in[any](streamed[int64]{1<<53 + 1}))},
		{"methods that decline", "Field.User", everywhere(declining[session]{session{at, "ann"}})},
	} {
		for where, err := range c.errs {
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s, in %s: %v; want an error with %q", c.what, where, err, c.want)
			}
		}
	}
}

func TestStreamingMethodsAreAccepted(t *testing.T) {
	for what, errs := range map[string]map[string]error{
		"an unexported field":  everywhere(streamed[int]{5}),
		"an enumeration":       everywhere(grade(2)),
		"the same as a key":    everywhere(map[grade]grade{1: 2}),
		"the replacement rune": everywhere(streamed[string]{"a\ufffd"}),
		"an embedded number":   everywhere(struct{ json.Number }{"5"}),
		"nothing bypassed":     everywhere(bypassed{streamed: streamed[int]{5}}),
		"methods that decline": everywhere(declining[string]{"a"}),
	} {
		for where, err := range errs {
			if err != nil {
				t.Errorf("%s (%s): %v", what, where, err)
			}
		}
	}
}
