package task

import "testing"

func isMarkedAt(depth int) bool {
	if depth == 0 {
		return IsMarked()
	}
	return isMarkedAt(depth - 1)
}

func TestMark(t *testing.T) {
	for depth := range 200 {
		Mark(func() {
			if !isMarkedAt(depth) {
				t.Errorf("a call at depth %d is not marked", depth)
			}
			other := make(chan bool)
			go func() { other <- isMarkedAt(depth) }()
			if <-other {
				t.Errorf("a call at depth %d of another goroutine is marked", depth)
			}
		})
		if isMarkedAt(depth) {
			t.Errorf("a call at depth %d is marked after Mark has returned", depth)
		}
	}
}
