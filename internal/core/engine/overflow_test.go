package engine

import (
	"slices"
	"testing"
)

func TestNewMessageTakesThePlaceOfADuplicate(t *testing.T) {
	b := newInbox(3, func(string, string) {}, func(Backlog) {})
	put := func(bodies ...string) {
		for _, body := range bodies {
			b.Put(b.Reserve(), [][]byte{[]byte(body)})
		}
	}
	take := func(n int) (bodies []string) {
		for range n {
			if m, _ := b.nextMessages(); m != nil {
				for _, body := range m.bodies {
					bodies = append(bodies, string(body))
					b.release(len(body))
				}
			}
		}
		return bodies
	}
	put("a", "a", "a", "a", "b") // b takes the place of only one a
	got := take(1)
	put("b", "c", "c", "d", "e") // c and d take the places of b and a, and nothing is left for e
	got = append(got, take(6)...)
	put("e", "e", "e")
	got = append(got, take(4)...)
	if want := []string{"a", "b", "c", "d", "e", "e", "e"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if b.count != 0 || b.bytes != 0 {
		t.Errorf("the empty inbox counts %d messages and %d bytes", b.count, b.bytes)
	}
}
