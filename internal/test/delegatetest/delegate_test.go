package delegatetest

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

const (
	programEnv = "DELEGATETEST_PROGRAM" // the program that TestProgram tests
	dirEnv     = "DELEGATETEST_DIR"     // for its files
)

// TestProgram is what the other tests run in a process.
func TestProgram(t *testing.T) {
	name := os.Getenv(programEnv)
	if name == "" {
		t.Skip("only other tests run this one")
	}
	start, ok := correct[name]
	if !ok {
		start = allWrong()[name].start
	}
	memberlisttest.TestDelegate(t, start)
}

func allWrong() map[string]program {
	all := maps.Clone(wrongPrograms)
	maps.Copy(all, standstills)
	return all
}

// run returns the output of TestDelegate for a program, and its exit code. Without a
// seed, the test chooses one.
func run(t *testing.T, name string, seed ...uint64) (output string, code int) {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestProgram$")
	cmd.Env = append(os.Environ(), programEnv+"="+name, dirEnv+"="+t.TempDir(), longtest.SeedEnv+"=")
	for _, n := range seed {
		cmd.Env = append(cmd.Env, fmt.Sprint(longtest.SeedEnv, "=", n))
	}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// The library must not warn either, as a queue would that the test called itself.
func TestCorrectProgramsPass(t *testing.T) {
	t.Parallel()
	for name := range correct {
		t.Run(strings.TrimPrefix(name, "*"), func(t *testing.T) {
			if !strings.HasPrefix(name, "*") {
				longtest.Require(t)
			}
			t.Parallel()
			if out, code := run(t, name, longtest.Seed(t)); code != 0 || !strings.HasPrefix(out, "PASS\n") {
				t.Errorf("exit code %d:\n%s", code, out)
			}
		})
	}
}

func TestWrongProgramsGetTheirAdvice(t *testing.T) {
	t.Parallel()
	for name, p := range allWrong() {
		t.Run(strings.TrimPrefix(name, "*"), func(t *testing.T) {
			if !strings.HasPrefix(name, "*") {
				longtest.Require(t)
			}
			t.Parallel()
			longtest.ForEachSeed(t, 1, func(t *testing.T, seed uint64) {
				out, code := run(t, name, seed)
				if strings.Contains(out, "did not forward") && !strings.Contains(out, allElse) {
					t.Errorf("forwarding is advised before the merge has passed:\n%s", out)
				}
				for _, want := range append(p.want, fmt.Sprint("MEMBERLIST_SEED=", seed)) {
					if code != 1 || !regexp.MustCompile(want).MatchString(out) {
						t.Fatalf("got exit code %d, want 1 and %q:\n%s", code, want, out)
					}
				}
			})
		})
	}
}

func TestSeedRepeatsFailure(t *testing.T) {
	t.Parallel()
	withoutTimes := func(out string, _ int) string { return regexp.MustCompile(`\(\d+\.\d+s\)`).ReplaceAllString(out, "") }
	first := withoutTimes(run(t, "*no Put"))
	var seed uint64
	_, logged, _ := strings.Cut(first, longtest.SeedEnv+"=")
	if _, err := fmt.Sscan(logged, &seed); err != nil {
		t.Fatalf("there is no seed: %v\n%s", err, first)
	}
	if again := withoutTimes(run(t, "*no Put", seed)); again != first {
		t.Errorf("the first run printed\n%s\nand the second one\n%s", first, again)
	}
	if other := withoutTimes(run(t, "*no Put", seed+1)); strings.Contains(first, other[:strings.Index(other, "to repeat")]) {
		t.Errorf("another seed gives the same failure:\n%s", other)
	}
}

func TestWithSeedSelectsTheWrites(t *testing.T) {
	t.Parallel()
	firstNumber := func(seed uint64) (first uint64) {
		memberlisttest.TestDelegate(t, recordingFirst(&first), memberlisttest.WithSeed(seed))
		return first
	}
	if a, again, b := firstNumber(1), firstNumber(1), firstNumber(2); a != again || a == b {
		t.Errorf("the seed 1 gives %d and %d, and the seed 2 gives %d", a, again, b)
	}
}

func TestSkippedStartDoesNotPass(t *testing.T) {
	hasPassed := false
	t.Run("program", func(t *testing.T) {
		memberlisttest.TestDelegate(t, func(t *testing.T, _ *memberlist.Config) (r memberlisttest.Replica) {
			t.Skip("there is no database")
			return r
		})
		hasPassed = true
	})
	if hasPassed {
		t.Error("the test has passed without a process")
	}
}

// An advice without a program that gets it may be false, or never appear.
func TestEachAdviceHasAProgram(t *testing.T) {
	var wants []*regexp.Regexp
	for _, p := range allWrong() {
		wants = append(wants, regexp.MustCompile(p.want[0]))
	}
	for name, text := range advice(t) {
		isWanted := func(want *regexp.Regexp) bool {
			return want.MatchString(strings.Replace(text, "%v", "true", 1)) || want.MatchString(strings.Replace(text, "%v", "false", 1))
		}
		if !slices.ContainsFunc(wants, isWanted) {
			t.Errorf("no program expects the advice %s first: %s", name, text)
		}
	}
}

// advice returns the texts of TestDelegate, by the names of their constants.
func advice(t *testing.T) map[string]string {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "../../../memberlisttest/delegate_advice.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	// The constants need neither the imports nor the other files, so errors do not matter.
	conf := types.Config{Error: func(error) {}}
	pkg, _ := conf.Check("memberlisttest", files, []*ast.File{file}, nil)
	texts := make(map[string]string)
	for _, name := range pkg.Scope().Names() {
		if c, ok := pkg.Scope().Lookup(name).(*types.Const); ok && c.Type().String() == "memberlisttest.advice" {
			texts[name] = constant.StringVal(c.Val())
		}
	}
	if len(texts) == 0 {
		t.Fatal("there is no advice")
	}
	return texts
}
