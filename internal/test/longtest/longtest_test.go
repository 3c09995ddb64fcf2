package longtest_test

import (
	"testing"

	"github.com/memberlist/memberlist/internal/test/longtest"
)

func TestPickLongTests(t *testing.T) {
	for value, want := range map[string]int{"": 1, "1": 2} {
		t.Setenv(longtest.Env, value)
		if got := longtest.Pick(1, 2); got != want {
			t.Errorf("Pick(1, 2) with %s=%q is %d, want %d", longtest.Env, value, got, want)
		}
	}
}
