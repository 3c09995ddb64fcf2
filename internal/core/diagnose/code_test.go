package diagnose

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
)

// Users write alerts for the codes, so the manual must have each one, with its
// severity if it is a problem.
func TestCodesAreDocumented(t *testing.T) {
	source, err := os.ReadFile("codes.go")
	manual, err2 := os.ReadFile("../../../docs/troubleshooting.md")
	ofCluster, err3 := os.ReadFile("../../../docs/cluster/monitoring.md")
	if err := errors.Join(err, err2, err3); err != nil {
		t.Fatal(err)
	}
	problems, causes, _ := strings.Cut(string(ofCluster)+string(manual), "## Causes of failures")
	codes := regexp.MustCompile(`Code = "(\w+)"`).FindAllStringSubmatch(string(source), -1)
	if len(codes) < 30 {
		t.Fatalf("found only %d codes", len(codes))
	}
	for _, match := range codes {
		row := "| `" + match[1] + "` | "
		if !strings.Contains(problems, row+string(Code(match[1]).Severity())) && !strings.Contains(causes, row) {
			t.Errorf("%s is missing, or has another severity", match[1])
		}
	}
}
