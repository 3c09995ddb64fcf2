package engine

import (
	"slices"
	"testing"
)

func TestFullInboxDropsDuplicatesUntilEmpty(t *testing.T) {
	b := newInbox(3, func(string, string) {})
	put := func(bodies ...string) {
		for _, body := range bodies {
			b.Put(b.Reserve(), [][]byte{[]byte(body)})
		}
	}
	take := func(n int) (bodies []string) {
		for range n {
			if m, _ := b.nextMessages(); m != nil {
				bodies = append(bodies, string(m.bodies[0]))
			}
		}
		return bodies
	}
	put("a", "a", "b", "c")
	got := take(2)
	put("a", "b", "c", "c", "d")
	got = append(got, take(3)...)
	put("b", "b") // there is room for one repetition
	got = append(got, take(2)...)
	put("a", "a")
	got = append(got, take(2)...)
	if want := []string{"a", "a", "b", "c", "d", "b", "a", "a"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
