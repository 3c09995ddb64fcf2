package stream

import "testing"

func TestPoolReturnsNoShortSlice(t *testing.T) {
	var p Pool
	p.putBytes(make([]byte, 10))
	if b := p.GetBytes(11); len(b) != 0 || cap(b) < 11 {
		t.Errorf("the length is %d and the capacity %d, want 0 and at least 11", len(b), cap(b))
	}
}
