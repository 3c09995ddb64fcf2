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
	rows := regexp.MustCompile(`(?m)^\| [^|]+ \| 2 \|( [0-9.,]+( ms| µs)? \|){7}$`).FindAllString(table.String(), -1)
	if len(rows) != len(operations(nil, nil)) {
		t.Errorf("the table lacks rows of numbers:\n%s", &table)
	}
}

// BenchmarkCalls runs only this library's side, for profiles.
func BenchmarkCalls(b *testing.B) {
	const keys = 10_000
	s := new(clusterStore)
	defer s.close()
	if err := s.start(b.Context(), keys, ""); err != nil {
		b.Fatal(err)
	}
	for _, op := range operations(s, nil) {
		for _, callers := range []int{1, 64} {
			b.Run(fmt.Sprint(strings.ReplaceAll(op.name, "`", ""), "/", callers), func(b *testing.B) {
				write := op.ours
				if op.isRead {
					write = s.upsert
				}
				if err := fill(b.Context(), write, keys); err != nil {
					b.Fatal(err)
				}
				b.ReportAllocs()
				b.ResetTimer()
				benchmarkCallers(b, op.ours, keys, callers)
			})
		}
	}
}

func benchmarkCallers(b *testing.B, c call, keys, callers int) {
	var begun atomic.Int64
	err := inParallel(callers, func(caller int) (err error) {
		for i := 0; err == nil && begun.Add(1) <= int64(b.N); i++ {
			err = c(b.Context(), key(caller+callers*(i%(keys/callers))))
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
}
