package cputime_test

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/test/cputime"
)

func TestCPUTimeUsed(t *testing.T) {
	begun, before := time.Now(), cputime.Used()
	for time.Since(begun) < 50*time.Millisecond {
	}
	if used := cputime.Used() - before; used <= 0 || used > 10*time.Second {
		t.Errorf("a loop of 50 ms has used %v", used)
	}
}
