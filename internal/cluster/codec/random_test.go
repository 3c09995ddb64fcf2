package codec_test

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/codec"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// Values of random types are accepted if they come back equal, and only then. The
// judges are package json and reflect.DeepEqual, so the values have nothing that only
// these tell from its copy: no locks, caches, empty slices or zones.
func TestAcceptedValueComesBackEqual(t *testing.T) {
	g, accepted, runs := generator{longtest.Rand(t)}, 0, longtest.Runs(3000, 50_000)
	for range runs {
		v := g.value(3)
		holder := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "Value", Type: v.Type()}}))
		holder.Elem().Field(0).Set(v)
		plain, err := json.Marshal(holder.Interface())
		decoded := reflect.New(holder.Type().Elem())
		isKept := err == nil && json.Unmarshal(plain, decoded.Interface()) == nil && reflect.DeepEqual(holder.Interface(), decoded.Interface())
		data, err := codec.Marshal(holder.Interface())
		if (err == nil) != isKept || err == nil && data != string(plain) {
			t.Fatalf("%#v\nbecomes %s, which keeps it: %v; Marshal returns %s, %v", v, plain, isKept, data, err)
		}
		if err == nil {
			accepted++
		}
	}
	if accepted < runs/5 || accepted > runs*4/5 {
		t.Errorf("%d of %d values were accepted, so one of the results is hardly tested", accepted, runs)
	}
}

type generator struct{ *rand.Rand }

func pick[T any](g generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g generator) text() string { return pick(g, "", "a", "b", "<é>", "\ufffd", "\x00\"", "a\xff") }

func (g generator) leaf() any {
	when := time.Unix(g.Int64N(1<<32), g.Int64N(1e9)).UTC()
	return pick[any](g,
		g.text(), g.Int64(), g.Uint64(), int8(g.Int()), g.IntN(2) == 0, g.NormFloat64(), g.Float32(), pick(g, 0, 1e300, math.Inf(1)),
		[]byte(g.text()+"x"), when, &when, stamp{when}, netip.AddrFrom4([4]byte{10, 0, 0, byte(g.Int())}), big.NewInt(g.Int64()|1),
		rawText{g.text()}, redacted(pick(g, "***", "secret")), renamed{g.text()}, computed{g.text()}, hidden{g.IntN(2)}, session{when, g.text()},
		both{User{g.text(), g.text()}, Tenant{"", g.text()}}, shadowed{Audit: Audit{At: pick(g, when, time.Time{})}, At: g.text()},
		parseURL(pick(g, "http://web.test/a", "http://ann@web.test")), in[any](pick[any](g, nil, g.text(), g.Float64(), []byte{1}, []any{g.text()})),
	)
}

// value returns a value of a random type.
func (g generator) value(depth int) reflect.Value {
	if depth == 0 {
		return reflect.ValueOf(g.leaf())
	}
	inner := g.value(g.IntN(depth))
	switch t := inner.Type(); g.IntN(5) {
	case 0:
		p := reflect.New(t)
		p.Elem().Set(inner)
		return p
	case 1:
		return reflect.Append(reflect.MakeSlice(reflect.SliceOf(t), 0, 2), inner, inner)
	case 2:
		key := reflect.ValueOf(pick[any](g, g.text(), g.Int(), rawText{g.text()}))
		m := reflect.MakeMap(reflect.MapOf(key.Type(), t))
		m.SetMapIndex(key, inner)
		return m
	}
	other := g.value(g.IntN(depth))
	tag := func() reflect.StructTag {
		return pick[reflect.StructTag](g, "", "", `json:"A"`, `json:"b,omitempty"`, `json:",omitzero"`)
	}
	s := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "A", Type: inner.Type(), Tag: tag()}, {Name: "B", Type: other.Type(), Tag: tag()}})).Elem()
	s.Field(0).Set(inner)
	s.Field(1).Set(other)
	return s
}

// An integer in an interface is accepted if a float64 has its exact value, whichever
// type writes it.
func TestIntegersInInterfaces(t *testing.T) {
	r := longtest.Rand(t)
	for range longtest.Runs(2000, 50_000) {
		n := r.Int64() >> r.IntN(20) << r.IntN(12)
		_, accuracy := new(big.Float).SetInt64(n).Float64()
		digits := strconv.FormatInt(n, 10)
		for _, v := range []any{n, in(n), big.NewInt(n), json.Number(digits), json.RawMessage(fmt.Sprintf(`{"n":%s}`, digits))} {
			if err := marshal(v); (err == nil) != (accuracy == big.Exact) {
				t.Fatalf("%T %s is %v as a float64, and Marshal returns %v", v, digits, accuracy, err)
			}
		}
	}
}
