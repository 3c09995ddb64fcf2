package main

import (
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestTable(t *testing.T) {
	longtest.Require(t)
	var table strings.Builder
	p := plan{keys: 10, callers: []int{2}, turns: 1, duration: 100 * time.Millisecond}
	if err := p.run(t.Context(), &table); err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`(\n\| [^|]+ \| 2 \|( [0-9.,]+( ms| µs)? \|){7}){3}\n$`).MatchString(table.String()) {
		t.Errorf("the table lacks rows of numbers:\n%s", &table)
	}
}

// BenchmarkWrite runs only this library's side, for profiles.
func BenchmarkWrite(b *testing.B) {
	const keys = 10_000
	s := new(clusterStore)
	defer s.close()
	if err := s.start(b.Context(), keys, ""); err != nil {
		b.Fatal(err)
	}
	for _, op := range []operation{{name: "Sync", ours: s.putAndSync}, {name: "Add", ours: s.add}, {name: "CompareAndSwap", ours: s.swap}} {
		for _, callers := range []int{1, 64} {
			b.Run(fmt.Sprint(op.name, "/", callers), func(b *testing.B) {
				if err := fill(b.Context(), op.ours, keys); err != nil {
					b.Fatal(err)
				}
				b.ReportAllocs()
				b.ResetTimer()
				benchmarkCallers(b, op.ours, keys, callers)
			})
		}
	}
}

func benchmarkCallers(b *testing.B, w write, keys, callers int) {
	var begun atomic.Int64
	err := inParallel(callers, func(caller int) (err error) {
		for i := 0; err == nil && begun.Add(1) <= int64(b.N); i++ {
			err = w(b.Context(), key(caller+callers*(i%(keys/callers))))
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
}
