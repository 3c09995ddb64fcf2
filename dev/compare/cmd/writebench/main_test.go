package main

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestTable(t *testing.T) {
	longtest.Require(t)
	var table strings.Builder
	p := plan{keys: []int{10}, callers: []int{2}, turns: 1, duration: 100 * time.Millisecond}
	if err := p.run(t.Context(), &table); err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`\n\| 10 \| 2 \|( [0-9.,]+( ms| µs)? \|){7}\n$`).MatchString(table.String()) {
		t.Errorf("the table lacks a row of numbers:\n%s", &table)
	}
}

// BenchmarkWrite runs only this library's side, for profiles.
func BenchmarkWrite(b *testing.B) {
	const keys = 100_000
	s := new(clusterStore)
	defer s.close()
	if err := s.start(b.Context(), keys); err != nil {
		b.Fatal(err)
	}
	for k := 0; b.Loop(); k++ {
		if err := writeKey(b.Context(), s, k%keys); err != nil {
			b.Fatal(err)
		}
	}
}
