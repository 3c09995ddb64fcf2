package wire

import (
	"flag"
	"os"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestMain sets the number of random inputs for each call of rapid.Check: 25,
// or 100 in long tests. With the race detector 10 are enough, because this
// package has no concurrent code.
func TestMain(m *testing.M) {
	longtest.SeedRapid()
	flag.Parse()
	checks := longtest.Pick("25", "100")
	if longtest.Race() {
		checks = "10"
	}
	if err := flag.Set("rapid.checks", checks); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}
