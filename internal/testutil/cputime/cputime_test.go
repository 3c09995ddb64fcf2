package cputime_test

import (
	"runtime"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/cputime"
)

func TestCPUTimeUsed(t *testing.T) {
	begun, before := time.Now(), cputime.Used()
	used := time.Duration(0)
	for used < 50*time.Millisecond && time.Since(begun) < time.Minute {
		used = cputime.Used() - before
	}
	if took := time.Since(begun); used < 50*time.Millisecond || used > 2*took*time.Duration(runtime.NumCPU()) {
		t.Errorf("a loop of %v has used %v", took, used)
	}
}
