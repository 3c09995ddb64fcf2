package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestSurvivors(t *testing.T) {
	longtest.Require(t) // it links test binaries
	for own, want := range map[bool]string{
		false: `sign/sign.go:6: n == 0 => false
sign/sign.go:12: n > 100 => false (not reached)
sign/sign.go:19: n >= 0 => true (not reached)
caught 4 of 7 (-seed 0; there are 7 conditions)
`,
		true: `sign/sign.go:6: n == 0 => false
sign/sign.go:10: n < 0 => false (not reached)
sign/sign.go:12: n > 100 => false (not reached)
sign/sign.go:19: n >= 0 => true (not reached)
caught 3 of 7 (-seed 0; there are 7 conditions)
`,
	} {
		o := options{module: "testdata", packages: []string{"sign"}, match: regexp.MustCompile(""), own: own, tests: []string{"./..."}}
		var got strings.Builder
		if err := run(t.Context(), o, &got); err != nil {
			t.Fatal(err)
		}
		if got.String() != want {
			t.Errorf("with own = %v, the report is\n%swant\n%s", own, &got, want)
		}
	}
}
