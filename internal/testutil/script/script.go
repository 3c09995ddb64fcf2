// Package script plays the scenarios that test a state machine. A scenario is a
// list of steps: some commands, a line "----", the resulting output, and an empty
// line. Lines that begin with # are comments.
package script

import (
	"flag"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/textfile"
)

var rewrite = flag.Bool("rewrite", false, "update the expected outputs of the scenarios")

// A Player runs a command, given as its words.
type Player func(words []string)

// Run plays each scenario in testdata with a Player of its own, which writes to
// output.
func Run(t *testing.T, newPlayer func(t *testing.T, output io.Writer) Player) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d scenarios, %v", len(files), err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			text, err := textfile.Read(file)
			if err != nil {
				t.Fatal(err)
			}
			output := new(strings.Builder)
			got := play(string(text), newPlayer(t, output), output)
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got != string(text) {
				t.Errorf("the output differs (go test -run Scenarios -rewrite, and read the difference):\n%s", got)
			}
		})
	}
}

// play runs a scenario and returns it with the actual output.
func play(text string, do Player, output *strings.Builder) string {
	var steps []string
	for step := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		commands, _, _ := strings.Cut(step+"\n", "----\n")
		separator := ""
		for line := range strings.Lines(commands) {
			if !strings.HasPrefix(line, "#") {
				do(strings.Fields(line))
				separator = "----\n"
			}
		}
		steps = append(steps, commands+separator+output.String())
		output.Reset()
	}
	return strings.Join(steps, "\n")
}
