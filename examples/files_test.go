package examples_test

import (
	"go/version"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/textfile"
)

// find returns the last group of the first match in a file, or "".
func find(t *testing.T, file, pattern string) string {
	t.Helper()
	text, err := textfile.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile("(?m)" + pattern).FindSubmatch(text)
	if match == nil {
		return ""
	}
	return string(match[len(match)-1])
}

// Another module cannot import internal packages. The demo is not for copying: it
// decodes packets to draw them.
func TestExamplesCanBeCopied(t *testing.T) {
	files, err := filepath.Glob("*/*.go")
	if len(files) == 0 {
		t.Fatalf("there are no examples: %v", err)
	}
	for _, file := range files {
		if path := find(t, file, `"\S+/memberlist/internal/\S+"`); path != "" && filepath.Dir(file) != "cluster" {
			t.Errorf("%s imports %s", file, path)
		}
	}
}

func TestImageHasGoOfModule(t *testing.T) {
	got, want := find(t, "service/Dockerfile", `^FROM golang:([\d.]+)`), find(t, "../go.mod", `^go (\d+\.\d+)`)
	if want == "" || version.Compare("go"+got, "go"+want) < 0 {
		t.Errorf("the image has Go %q, and the module needs %q", got, want)
	}
}

// The manual creates key files in the clone.
func TestKeysStayOutOfRepository(t *testing.T) {
	if find(t, "../.gitignore", `^\*\.key$`) == "" {
		t.Error(".gitignore does not exclude *.key")
	}
}
