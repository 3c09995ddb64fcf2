package codec_test

import (
	"testing"

	"github.com/memberlist/memberlist/internal/cluster/codec"
)

// BenchmarkUnmarshalWhole measures what each update without unknown fields pays.
func BenchmarkUnmarshalWhole(b *testing.B) {
	const data = `{"Note":"a note","Count":7,"Items":[{"Name":"tea","Count":1},{"Name":"rice","Count":2}],"ByID":{"a":{"Name":"egg"}}}`
	b.Run("struct", benchmarkWhole[struct {
		Note  string
		Count int
		Items []item
		ByID  map[string]item
	}](data))
	b.Run("document", benchmarkWhole[map[string]any](data))
}

func benchmarkWhole[T any](data string) func(*testing.B) {
	return func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if !codec.UnmarshalWhole(new(T), data) {
				b.Fatal("the value has unknown fields")
			}
		}
	}
}
