package broadcast

import "testing"

func TestSpareTransmissionsEndWithTheSource(t *testing.T) {
	calls := func(spare int) (count int) {
		get := script("a", "a")
		n := newTestNode(t, 5, func(overhead, limit int) [][]byte { count++; return get(overhead, limit) })
		n.spare = spare
		n.Send()
		return count
	}
	if few, many := calls(10), calls(100); many > few {
		t.Errorf("a dry source gets %d calls with 10 spare transmissions, and %d with 100", few, many)
	}
}
