package memberlisttest_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// failedTest is a test that has failed. It records what is logged.
type failedTest struct {
	testing.TB
	logged string
}

func (f *failedTest) Output() io.Writer { return f }

func (f *failedTest) Write(b []byte) (int, error) {
	f.logged += string(b)
	return len(b), nil
}

func (f *failedTest) Failed() bool { return true }

func (f *failedTest) Logf(format string, args ...any) { f.logged += fmt.Sprintf(format, args...) }

func (f *failedTest) Fatalf(format string, args ...any) { f.Logf(format, args...) }

func TestLoggedSeedRepeats(t *testing.T) {
	t.Setenv(longtest.SeedEnv, "")
	var failed failedTest
	var first uint64
	t.Run("first run", func(t *testing.T) {
		failed.TB = t
		first = memberlisttest.NewNetwork(&failed).Seed()
	})
	if memberlisttest.NewNetwork(t).Seed() == first {
		t.Errorf("two networks have the seed %d", first)
	}
	_, logged, _ := strings.Cut(failed.logged, longtest.SeedEnv+"=")
	logged, _, _ = strings.Cut(logged, " ")
	t.Setenv(longtest.SeedEnv, logged)
	if got := memberlisttest.NewNetwork(t).Seed(); got != first {
		t.Errorf("after the advice %q, the seed is %d, want %d", failed.logged, got, first)
	}
	if got := memberlisttest.NewNetwork(t, memberlisttest.WithSeed(7)).Seed(); got != 7 {
		t.Errorf("the seed is %d in spite of WithSeed(7)", got)
	}
}

func TestInvalidSeedIsReported(t *testing.T) {
	t.Setenv(longtest.SeedEnv, "seven")
	failed := &failedTest{TB: t}
	memberlisttest.NewNetwork(failed)
	if want := `MEMBERLIST_SEED is "seven"`; !strings.Contains(failed.logged, want) {
		t.Errorf("got %q, want %q", failed.logged, want)
	}
}
