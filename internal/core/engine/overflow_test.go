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
				for _, body := range m.bodies {
					bodies = append(bodies, string(body))
					b.release(len(body))
				}
			}
		}
		return bodies
	}
	put("a", "a", "b", "c", "d") // c takes the place of the second a
	got := take(3)
	put("a", "b", "c", "d", "d", "e")
	got = append(got, take(3)...)
	put("b", "b") // there is room for one repetition
	got = append(got, take(2)...)
	put("a", "a", "a", "a") // no new message needs the room
	got = append(got, take(3)...)
	if want := []string{"a", "b", "c", "d", "e", "b", "a", "a", "a"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if b.count != 0 || b.bytes != 0 {
		t.Errorf("the empty inbox counts %d messages and %d bytes", b.count, b.bytes)
	}
}
