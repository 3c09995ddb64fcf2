package task

import "testing"

func TestMark(t *testing.T) {
	Mark(func() {
		if !IsMarked() {
			t.Error("the goroutine is not marked")
		}
		Mark(func() {})
		if !IsMarked() {
			t.Error("IsMarked or a nested Mark has removed the mark")
		}
		other := make(chan bool)
		go func() { other <- IsMarked() }()
		if <-other {
			t.Error("a new goroutine has inherited the mark")
		}
	})
	if IsMarked() {
		t.Error("the mark has outlasted Mark")
	}
}
