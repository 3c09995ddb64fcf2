// Command mutate measures how many small faults the short tests catch. It
// disables the conditions of the packages swim, engine, broadcast, gossip,
// packet, stream, statesync and readiness, and lists the survivors: those whose
// loss fails no test.
// Run it from the root of the repository:
//
//	go run -C dev ./mutate                  # a fresh sample of 100
//	go run -C dev ./mutate -n 0 -own        # all, against their own package
//	go run -C dev ./mutate -match 'ask.go'  # those of one file
//
// A condition is the head of an if statement, a case of a switch statement
// without a tag, or an operand of && or ||. A disabled operand of && is always
// true, and any other disabled condition is always false. A survivor is "not
// reached" if it has that value in all tests anyway.
//
// The command changes no file of the module, and compiles each test binary
// once: what is disabled is selected when it starts. This is the method of Untch,
// Offutt and Harrold, "Mutation analysis using mutant schemata" (1993).
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// options are the flags of the command.
type options struct {
	module   string // the root directory
	packages []string
	match    *regexp.Regexp
	size     int
	seed     uint64
	own      bool
	tests    []string
	workers  int
}

func main() {
	log.SetFlags(0)
	o := options{module: "..", match: regexp.MustCompile("")}
	packages := flag.String("packages", "swim,engine,broadcast,gossip,packet,stream,statesync,readiness", "`names` of the packages whose conditions are disabled")
	tests := flag.String("tests", "./...", "`patterns` of the packages whose tests run after the condition's own")
	flag.TextVar(o.match, "match", o.match, "disable only conditions whose file:line matches this `regexp`")
	flag.IntVar(&o.size, "n", 100, "size of the sample, or 0 for all conditions")
	flag.Uint64Var(&o.seed, "seed", rand.Uint64N(1e6), "seed of the sample")
	flag.BoolVar(&o.own, "own", false, "run only the tests of the condition's own package")
	flag.IntVar(&o.workers, "p", runtime.GOMAXPROCS(0), "number of tests that run at the same time")
	flag.Parse()
	o.packages, o.tests = strings.Split(*packages, ","), strings.Split(*tests, ",")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, o, os.Stdout); err != nil {
		log.Fatal("mutate: ", err)
	}
}

// run tests a sample of conditions and writes the survivors to out.
func run(ctx context.Context, o options, out io.Writer) error {
	dir, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	targets, err := findTargets(ctx, o.module, o.packages)
	if err != nil {
		return err
	}
	all, err := instrument(targets, dir)
	if err != nil {
		return err
	}
	mutants := sample(all, o)
	if len(mutants) == 0 {
		return fmt.Errorf("no condition matches %q", o.match)
	}
	err = testAll(ctx, o, targets, dir, mutants)
	if err == nil || ctx.Err() != nil { // after an interrupt, the score is a lower bound
		report(out, mutants, len(all), o.seed)
	}
	return err
}

// testAll runs the tests of each mutant's own package, and then those of others.
func testAll(ctx context.Context, o options, targets []goPackage, dir string, mutants []*mutant) error {
	workers := max(1, o.workers)
	for _, p := range targets {
		own := filter(mutants, func(m *mutant) bool { return m.owner == p.ImportPath })
		if err := testPackage(ctx, p, dir, workers, own); err != nil {
			return err
		}
	}
	if o.own {
		return nil
	}
	users, err := findUsers(ctx, o.module, o.tests, targets)
	if err != nil {
		return err
	}
	for _, p := range users {
		foreign := filter(mutants, func(m *mutant) bool { return m.owner != p.ImportPath && p.uses(m.owner) })
		if err := testPackage(ctx, p, dir, workers, foreign); err != nil {
			return err
		}
	}
	return nil
}

// sample returns the mutants that the options select, in the order of the source.
func sample(all []*mutant, o options) []*mutant {
	mutants := filter(all, func(m *mutant) bool { return o.match.MatchString(m.position) })
	if o.size <= 0 || o.size >= len(mutants) {
		return mutants
	}
	chosen := rand.New(rand.NewPCG(o.seed, 0)).Perm(len(mutants))[:o.size]
	slices.Sort(chosen)
	for to, from := range chosen {
		mutants[to] = mutants[from]
	}
	return mutants[:o.size]
}

func report(out io.Writer, mutants []*mutant, total int, seed uint64) {
	survivors := filter(mutants, (*mutant).alive)
	for _, m := range survivors {
		note := ""
		if m.runs == 0 {
			note = " (not reached)"
		}
		fmt.Fprintf(out, "%s: %s%s\n", m.position, m.text, note)
	}
	fmt.Fprintf(out, "caught %d of %d (-seed %d; there are %d conditions)\n", len(mutants)-len(survivors), len(mutants), seed, total)
}

// filter returns a new slice with the elements for which keep is true.
func filter[T any](s []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(s), func(e T) bool { return !keep(e) })
}
