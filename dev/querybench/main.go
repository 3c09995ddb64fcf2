// Command querybench measures queries beside net/http with keep-alive, on
// loopback and on slow links, and prints tables. docs/cluster/measurements.md has some
// rows. It takes about seven minutes, and fails if a call does.
//
//	go run -C dev ./querybench -update ../docs/cluster/measurements.md
//	go run -C dev ./querybench -rows '^20 ms, 64, (2|100) kB$'
//	go run -C dev ./querybench -rows minute
//	go run -C dev ./querybench -rows Mbit
//
// A row is named by its first cells. Callers and handlers share one process, so
// the CPU time is that of both.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime/pprof"
	"strings"
	"time"
)

func main() {
	rows := flag.String("rows", "", "measure only the rows whose names match this `regexp`")
	turn := flag.Duration("turn", 500*time.Millisecond, "`time` for which each side calls, three times in a row of the table")
	page := flag.String("update", "", "write the measured rows into this `page`")
	profile := flag.String("cpuprofile", "", "write a CPU profile of both sides to this `file`")
	flag.Parse()
	if err := run(*rows, *turn, *page, *profile); err != nil {
		fmt.Fprintln(os.Stderr, "querybench:", err)
		os.Exit(1)
	}
}

func run(rows string, turn time.Duration, page, profile string) error {
	selected, err := regexp.Compile(rows)
	if err != nil {
		return err
	}
	if profile != "" {
		file, err := os.Create(profile)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	lines, failures := measureRows(selected, turn)
	if len(lines) == 0 && failures == nil {
		return fmt.Errorf("no row matches %q", rows)
	}
	if page == "" {
		return failures
	}
	return errors.Join(failures, update(page, lines))
}

// measureRows prints the selected rows while it measures them.
func measureRows(selected *regexp.Regexp, turn time.Duration) (lines []line, failures error) {
	header := ""
	for _, r := range allRows(turn) {
		name := strings.Join(r.key, ", ")
		if !selected.MatchString(name) {
			continue
		}
		if header != r.header {
			header = r.header
			fmt.Printf("\n%s\n", header)
		}
		figures, err := r.measure()
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", name, err))
		}
		if figures != nil {
			lines = append(lines, line{r.key, figures})
			fmt.Println(lines[len(lines)-1])
		}
	}
	return lines, failures
}

// line is a measured row of a table in Markdown.
type line struct{ key, figures []string }

func (l line) start() string { return "| " + strings.Join(l.key, " | ") + " |" }

func (l line) String() string { return l.start() + " " + strings.Join(l.figures, " | ") + " |" }

// update replaces the rows of a page that begin with the same cells as lines.
// The page need not have all of them.
func update(page string, lines []line) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	found := false
	for _, l := range lines {
		old := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(l.start()) + `.*$`)
		found = found || old.Match(text)
		text = old.ReplaceAllLiteral(text, []byte(l.String()))
	}
	if !found {
		return fmt.Errorf("%s has none of the measured rows", page)
	}
	return os.WriteFile(page, text, 0o644)
}
