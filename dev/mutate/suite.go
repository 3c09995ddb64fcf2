package main

import (
	"cmp"
	"context"
	"errors"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// runsAlone is the number of tests that a mutant passes before it is
	// disabled together with others. Most faults fail one of their first tests,
	// and would only spoil the group.
	runsAlone = 2

	// A test with a mutant fails after slowdown*elapsed + grace, where elapsed
	// is its time without one. The margin is for a busy computer.
	slowdown = 10
	grace    = 5 * time.Second
)

// suite is the test binary of a package.
type suite struct {
	binary string
	dir    string // of the package
	state  string // the file of stateEnv
	size   int    // of this file
}

// test is a top-level test, and what it does while nothing is disabled.
type test struct {
	name    string
	elapsed time.Duration
	state   []byte // nil if it fails
}

// testPackage marks the mutants that the tests of p catch. The fastest tests run
// first.
func testPackage(ctx context.Context, p goPackage, workDir string, workers int, mutants []*mutant) error {
	mutants = filter(mutants, (*mutant).alive)
	if len(mutants) == 0 {
		return nil
	}
	s := suite{
		binary: filepath.Join(workDir, "test.exe"),
		dir:    p.Dir,
		state:  filepath.Join(workDir, "state"),
		size:   mutants[len(mutants)-1].id + 1,
	}
	if _, err := output(ctx, p.Dir, "go", "test", "-c", "-vet=off", "-overlay", filepath.Join(workDir, overlayFile), "-o", s.binary); err != nil {
		return err
	}
	tests, err := s.listTests(ctx)
	if err != nil {
		return err
	}
	if err := divide(s, workers, tests, func(s suite, part []*test) error { return s.record(ctx, part) }); err != nil {
		return err
	}
	tests = filter(tests, func(t *test) bool { return t.state != nil })
	slices.SortFunc(tests, func(a, b *test) int { return cmp.Compare(a.elapsed, b.elapsed) })
	if err := divide(s, workers, mutants, func(s suite, part []*mutant) error { return s.try(ctx, tests, part) }); err != nil {
		return err
	}
	log.Printf("%s: %d tests catch %d of %d", p.ImportPath, len(tests), len(mutants)-len(filter(mutants, (*mutant).alive)), len(mutants))
	return nil
}

// divide calls f concurrently for parts of all, each with a state file of its
// own.
func divide[T any](s suite, workers int, all []T, f func(suite, []T) error) error {
	parts := make([][]T, workers)
	for i, e := range all {
		parts[i%workers] = append(parts[i%workers], e)
	}
	errs := make([]error, workers)
	var wg sync.WaitGroup
	for i, part := range parts {
		own := s
		own.state += strconv.Itoa(i)
		wg.Go(func() { errs[i] = f(own, part) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}

func (s suite) listTests(ctx context.Context) (tests []*test, err error) {
	names, err := output(ctx, s.dir, s.binary, "-test.list", "^(Test|Fuzz|Example)")
	for name := range strings.FieldsSeq(string(names)) {
		tests = append(tests, &test{name: name})
	}
	return tests, err
}

// record runs each test while nothing is disabled.
func (s suite) record(ctx context.Context, tests []*test) error {
	for _, t := range tests {
		start := time.Now()
		passed, err := s.passes(ctx, t.name, nil, 10*time.Minute) // the default of go test
		if err != nil {
			return err
		}
		if !passed {
			log.Printf("%s: %s fails without a mutant, and is left out", s.dir, t.name)
			continue
		}
		t.elapsed = time.Since(start)
		t.state, err = os.ReadFile(s.state)
		if err != nil {
			return err
		}
	}
	return nil
}

// try runs each test with the mutants that are still alive and that it reaches:
// others cannot change its result.
func (s suite) try(ctx context.Context, tests []*test, mutants []*mutant) error {
	for _, t := range tests {
		affected := filter(mutants, func(m *mutant) bool { return m.alive() && t.state[m.id] == reached })
		for _, group := range groups(affected) {
			if err := s.bisect(ctx, t, group); err != nil {
				return err
			}
		}
		for _, m := range affected {
			m.runs++
		}
	}
	return nil
}

// groups divides mutants into the sets that are disabled together.
func groups(mutants []*mutant) [][]*mutant {
	fresh := filter(mutants, func(m *mutant) bool { return m.runs < runsAlone })
	tried := filter(mutants, func(m *mutant) bool { return m.runs >= runsAlone })
	return append(slices.Collect(slices.Chunk(fresh, 1)), tried)
}

// bisect marks the mutants of a group that fail t. One run clears a group that
// passes. A mutant is caught only if it fails alone, so mutants that hide each
// other can lower the score, but not raise it.
func (s suite) bisect(ctx context.Context, t *test, group []*mutant) error {
	if len(group) == 0 {
		return nil
	}
	timeout := slowdown*t.elapsed + grace
	passed, err := s.passes(ctx, t.name, group, timeout)
	if passed || err != nil {
		return err
	}
	if len(group) == 1 {
		passed, err = s.passes(ctx, t.name, group, timeout) // a failure by chance does not count
		group[0].caught = !passed && err == nil
		return err
	}
	if err := s.bisect(ctx, t, group[:len(group)/2]); err != nil {
		return err
	}
	return s.bisect(ctx, t, group[len(group)/2:])
}

// passes runs a test while the conditions of some mutants are disabled.
func (s suite) passes(ctx context.Context, name string, mutants []*mutant, timeout time.Duration) (bool, error) {
	state := make([]byte, s.size)
	for _, m := range mutants {
		state[m.id] = disabled
	}
	if err := os.WriteFile(s.state, state, 0o600); err != nil {
		return false, err
	}
	cmd := exec.CommandContext(ctx, s.binary, "-test.run", "^"+name+"$", "-test.failfast", "-test.timeout", timeout.String())
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), stateEnv+"="+s.state)
	cmd.Env = append(cmd.Env, "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=1ns") // rapid would minimize each failure, and save it in testdata
	err := cmd.Run()
	if failure := new(exec.ExitError); errors.As(err, &failure) {
		return false, ctx.Err()
	}
	return err == nil, err
}
