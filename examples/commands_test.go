package examples_test

// This file tests the commands that the examples and their README print.

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// A printed command begins with the member's name, and ends with its seeds.
	printedCommand = regexp.MustCompile("(?m)-name [^`\n]*")
	printedFlag    = regexp.MustCompile(`-\S+ (\$\(.*?\)|\S+)`)
)

// commandsIn returns the arguments of the commands in a text.
func commandsIn(text string) []string { return printedCommand.FindAllString(text, -1) }

// A member without seeds, or with only itself as a seed, starts a second cluster
// when it restarts.
func TestPrintedCommandsShareSeeds(t *testing.T) {
	texts := strings.Split(find(t, "README.md", `(?s)^\|.*\|$`), "\n")
	programs, _ := filepath.Glob("*/main.go") // the pattern is valid
	for _, program := range programs {
		texts = append(texts, strings.Join(regexp.MustCompile(`(?m)^//\t.*`).FindAllString(find(t, program, `(?s)\A.*?^package`), -1), "\n"))
	}
	checked := 0
	for _, text := range texts {
		var first []string
		for i, command := range commandsIn(text) {
			seeds := strings.Fields(printedFlag.ReplaceAllString(command, ""))
			if i == 0 {
				first = seeds
			}
			if len(seeds) < 2 || !slices.Equal(seeds, first) {
				t.Errorf("%q has the seeds %q, want at least two, and the same for all members", command, seeds)
			}
			checked++
		}
	}
	if checked < 2*len(programs) {
		t.Errorf("only %d commands were found for %d examples", checked, len(programs))
	}
}

// stateSurvivesRestarts runs the commands of examples/state, with free ports.
func stateSurvivesRestarts(t *testing.T, dir programDir) {
	ports := strings.NewReplacer("127.0.0.1:7946", freeAddress(t), "127.0.0.1:7947", freeAddress(t))
	commands := commandsIn(find(t, "state/main.go", `(?s)\A.*?^package`))
	start := func(i int) *process { return dir.start(t, "state", strings.Fields(ports.Replace(commands[i]))...) }
	members := []*process{start(0), start(1)}
	members[0].TypeLine("color blue")
	members[1].Expect(`^"color" = "blue"`)
	for i := range members {
		members[i].Stdin.Close()
		members[i].WantExit(0)
		members[i] = start(i)
		members[i].Expect(`^ready`)
	}
	members[1].Expect(`^"color" = "blue"`)
}
