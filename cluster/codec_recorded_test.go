package cluster

import (
	"encoding/json"
	"flag"
	"fmt"
	"go/version"
	"math"
	"math/big"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
)

var recordValues = flag.Bool("record-values", false, "make TestRecordedValues record the values with this version of Go")

// Values outlive the program that has stored them, and members may be built with
// different versions of Go. Go 1.27 has a new implementation of package json.
func TestRecordedValues(t *testing.T) {
	var own strings.Builder
	for _, s := range valueSamples {
		data, err := s.encode()
		if err != nil {
			t.Fatalf("%s: %v", s.name, err)
		}
		fmt.Fprintf(&own, "%s: %q\n", s.name, data)
	}
	t.Run("this version", func(t *testing.T) { checkRecordedValues(t, own.String()) })
	if *recordValues {
		if err := os.WriteFile("testdata/values-"+version.Lang(runtime.Version())+".txt", []byte(own.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	files, _ := filepath.Glob("testdata/values-go*.txt")
	if len(files) == 0 {
		t.Fatal("there are no recorded values")
	}
	for _, file := range files {
		recorded, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(filepath.Base(file), func(t *testing.T) { checkRecordedValues(t, string(recorded)) })
	}
}

// checkRecordedValues decodes the samples in a recording.
func checkRecordedValues(t *testing.T, recording string) {
	stored := make(map[string]string)
	for line := range strings.Lines(recording) {
		name, quoted, _ := strings.Cut(strings.TrimSpace(line), ": ")
		stored[name], _ = strconv.Unquote(quoted)
	}
	for _, s := range valueSamples {
		if got, err := s.decode(stored[s.name]); err != nil || !reflect.DeepEqual(got, s.want) {
			t.Errorf("%s: %q reads as %#v (%v), want %#v", s.name, stored[s.name], got, err, s.want)
		}
	}
}

// valueSample is a value that a map stores, and what a program reads.
type valueSample struct {
	name   string
	encode func() (string, error)
	decode func(string) (any, error)
	want   any
}

func readsSame[T any](name string, v T) valueSample { return readsAs(name, v, v) }

func readsAs[Stored, Read any](name string, v Stored, want Read) valueSample {
	return valueSample{
		name:   name,
		encode: func() (string, error) { return encode(v) },
		decode: func(data string) (any, error) { return decode[Read](data) },
		want:   want,
	}
}

// onceStored is for a value that Put refuses, but that 0.16.3 has stored.
func onceStored[Stored, Read any](name string, v Stored, want Read) valueSample {
	s := readsAs(name, v, want)
	s.encode = func() (string, error) {
		data, err := json.Marshal(v)
		return string(data), err
	}
	return s
}

type sampleBase struct{ ID uint64 }

type sampleRecord struct {
	sampleBase
	Name    string        `json:"name"`
	Count   int64         `json:"count,string"`
	Empty   []int         `json:",omitempty"`
	Zero    time.Time     `json:",omitzero"`
	Timeout time.Duration `json:"time-out"`
	Next    *sampleRecord
}

// sampleText passes any bytes to package json, also invalid UTF-8.
type sampleText string

func (s sampleText) MarshalText() ([]byte, error) { return []byte(s), nil }

const sampleEscapes = "\"\\/<>&'\b\f\n\r\t\x00\x1f\x7f é\u2028\u2029\ufffd😀"

var (
	sampleTime   = time.Date(2026, 2, 3, 4, 5, 6, 7, time.UTC)
	sampleFloats = []float64{0, 0.1, 1.0 / 3, 1e-6, 1e-7, 1e20, 1e21, -1 << 53, math.MaxFloat64, math.SmallestNonzeroFloat64}
)

var valueSamples = []valueSample{
	readsSame("string", "a\xff"+sampleEscapes),
	readsSame("bytes", []byte{0, 0xff, '"'}),
	readsSame[any]("bytes in any", []byte{0, 0xff}),
	readsSame("struct", sampleRecord{sampleBase: sampleBase{math.MaxUint64}, Name: "a", Count: math.MinInt64, Timeout: time.Second, Next: &sampleRecord{}}),
	readsSame("nil pointer", (*sampleRecord)(nil)),
	readsSame("nil and empty slices", [][]int{nil, {}}),
	readsSame("nil and empty maps", []map[string]int{nil, {}}),
	readsSame("string keys", map[string]bool{"b": true, "a": false, "A": true, "": true, sampleEscapes: true}),
	readsSame("integer keys", map[int]string{-1: "a", 10: "b", 2: "c"}),
	readsSame("text keys", map[netip.Addr]int{netip.MustParseAddr("10.0.0.1"): 1, netip.IPv6Loopback(): 2}),
	readsSame("float64", sampleFloats),
	readsSame("float32", []float32{0.1, 1e-7, 1e21, math.MaxFloat32, math.SmallestNonzeroFloat32}),
	readsSame("numbers as text", []json.Number{"1.50", "-0", "1e400"}),
	readsSame("big integer", new(big.Int).Lsh(big.NewInt(1), 100)),
	readsSame("escapes", []string{sampleEscapes}),
	readsSame("nested bytes", [][]byte{nil, {}, {0xfb, 0xff}}),
	readsSame("byte array", [3]byte{0, 1, 0xff}),
	readsSame("time", sampleTime),
	readsSame("nested times", []time.Time{{}, sampleTime}),
	readsSame[any]("any", map[string]any{"a": []any{nil, true, 1.5, "x"}, "b": map[string]any{}}),
	readsAs("time with an offset", []time.Time{sampleTime.In(time.FixedZone("", -90*60))}, []string{"2026-02-03T02:35:06.000000007-01:30"}),
	onceStored("invalid UTF-8 from a method", []sampleText{"a\xff\xc3b"}, []string{"a\ufffd\ufffdb"}),
	readsAs("invalid UTF-8 in raw JSON", json.RawMessage("[\"a\xffb\", \"\\ud800\"]"), []string{"a\ufffdb", "\ufffd"}),
	readsAs("raw JSON", json.RawMessage(`{ "a": "<\u00e9>" }`), json.RawMessage(`{"a":"\u003c\u00e9\u003e"}`)),
	readsAs("duplicate names", json.RawMessage(`{"name": "a", "name": "b"}`), sampleRecord{Name: "b"}),
	readsAs("fields of an earlier type", map[string]any{"NAME": "a", "id": 7, "removed": true, "time-out": nil}, sampleRecord{sampleBase: sampleBase{7}, Name: "a"}),
	readsAs("array of an earlier type", []int{1, 2, 3}, [2]int{1, 2}),
}
