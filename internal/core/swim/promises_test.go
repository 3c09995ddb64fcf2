package swim

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/textfile"
)

// TestPromises checks the promises in testdata/promises. A scenario shows all
// output of a usual case. A promise checks one effect, and so suits the
// exceptions of a rule:
//
//	# A full table refuses new members.
//	given start max-members=2; know b
//	when  alive c 1
//	want  too many members
//	not   c joined
//
// The commands are those of scenarios. The first line after an empty one gets a
// new machine. want and not are regular expressions for the output of the latest
// when, and . also matches the end of a line.
func TestPromises(t *testing.T) {
	files, err := filepath.Glob("testdata/promises/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			text, err := textfile.Read(file)
			if err != nil {
				t.Fatal(err)
			}
			for promise := range strings.SplitSeq(string(text), "\n\n") {
				checkPromise(t, promise)
			}
		})
	}
}

func checkPromise(t *testing.T, promise string) {
	s := &scenario{TB: t}
	for line := range strings.Lines(promise) {
		keyword, rest, _ := strings.Cut(line, " ")
		switch rest = strings.TrimSpace(rest); keyword {
		case "#":
		case "given", "when":
			s.output.Reset()
			s.doAll(rest)
		case "want", "not":
			if regexp.MustCompile("(?s)"+rest).MatchString(s.output.String()) != (keyword == "want") {
				t.Errorf("%s\nis broken at: %s%s", promise, line, &s.output)
				return
			}
		default:
			t.Fatalf("unknown line %q", line)
		}
	}
}
