package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
)

// put stores a value in a map with values of type T, and returns the value that
// Get returns.
func put[T any](t *testing.T, v T) (T, error) {
	t.Helper()
	n := New(&memberlist.Config{Name: "a"}, Options{})
	defer n.Close()
	m := OpenMap[T](n, "m")
	if err := m.Put("k", v); err != nil {
		return v, err
	}
	got, ok := m.Get("k")
	if !ok {
		t.Errorf("Put(%#v) returns nil, but Get returns no value", v)
	}
	return got, nil
}

// wantSame checks that Get returns a value that was put.
func wantSame[T any](t *testing.T, v T) {
	t.Helper()
	if got, err := put(t, v); err != nil || !reflect.DeepEqual(got, v) {
		t.Errorf("Put(%#v): Get returns %#v, %v", v, got, err)
	}
}

// wantError checks that Put refuses a value.
func wantError[T any](t *testing.T, v T) {
	t.Helper()
	if got, err := put(t, v); err == nil {
		t.Errorf("Put(%#v) returns nil, and Get %#v", v, got)
	}
}

// namedText becomes JSON, because only the type string itself is sent unchanged.
type namedText string

// marked has an own encoding without its counterpart, so it cannot be decoded.
type marked struct{ Name string }

func (m marked) MarshalJSON() ([]byte, error) { return json.Marshal("marked " + m.Name) }

// hiddenCount has methods with a pointer receiver, and no exported field.
type hiddenCount struct{ n int }

func (c *hiddenCount) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]int{"n": c.n}) }

func (c *hiddenCount) UnmarshalJSON(b []byte) error {
	var fields map[string]int
	err := json.Unmarshal(b, &fields)
	c.n = fields["n"]
	return err
}

// TestStoredValues puts values of many types. Get must return the same value.
func TestStoredValues(t *testing.T) {
	for _, v := range []any{"hello", "42", "true", "", `"`, nil, true, 1.5, []byte("a\xff"), []byte{}, []any{"x", 1.0}, map[string]any{"a": nil}} {
		wantSame(t, v)
	}
	wantSame(t, "a\xff")
	wantSame(t, []byte("a\xff"))
	wantSame(t, namedText("�"))
	wantSame(t, price{250})
	wantSame[*price](t, nil)
	wantSame(t, struct{}{})
	wantSame(t, netip.MustParseAddr("10.0.0.1"))
	wantSame(t, time.Unix(1, 2).UTC())
	wantSame(t, json.RawMessage(`{"a":"\ufffd"}`))
	wantSame(t, int64(math.MaxInt64))
	wantSame(t, hiddenCount{5})
	wantSame(t, &hiddenCount{5})
	wantSame(t, []hiddenCount{{5}})
	wantSame(t, map[string]*hiddenCount{"a": {5}})
	wantSame(t, map[string]netip.Addr{"a": netip.MustParseAddr("10.0.0.1")})
	wantSame(t, struct{ Count hiddenCount }{hiddenCount{5}})
	wantSame(t, struct {
		Data []byte
		Any  any
	}{[]byte("\xff"), "x"})
}

// TestValuesThatCannotBeStored puts values of which JSON would lose a part. Put
// must return an error.
func TestValuesThatCannotBeStored(t *testing.T) {
	wantError(t, namedText("a\xff"))
	wantError(t, struct{ Text string }{"a\xff"})
	wantError(t, map[string]int{"a\xff": 1})
	wantError(t, []*struct{ Texts []string }{{[]string{"a\xff"}}})
	wantError(t, marked{"x"})
	wantError(t, struct{ hidden int }{1})
	wantError(t, errors.New("x"))
	wantError(t, math.NaN())
	wantError(t, map[string]hiddenCount{"a": {5}})
	wantError[any](t, hiddenCount{5})
	for _, v := range []any{
		errors.New("x"), "a\xff", int64(math.MaxInt64), uint64(1<<53 + 1), func() {}, struct{ hidden int }{1},
		map[string]any{"data": []byte("x")}, map[string]any{"error": errors.New("x")}, []any{int64(1<<53 + 1)},
	} {
		wantError(t, v)
	}
}

// TestValuesOfQueries sends values of type any to a handler that returns them.
func TestValuesOfQueries(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		echo := Query[any, any]{Name: "echo"}
		if err := echo.Handle(c.nodes[1], func(_ context.Context, _ string, v any) (any, error) { return v, nil }); err != nil {
			t.Fatal(err)
		}
		for _, v := range []any{"hello", "42", "", []byte("a\xff"), nil} {
			if got, err := echo.Call(t.Context(), c.nodes[0], "n1", v); err != nil || !reflect.DeepEqual(got, v) {
				t.Errorf("%#v returns as %#v, %v", v, got, err)
			}
		}
	})
}
