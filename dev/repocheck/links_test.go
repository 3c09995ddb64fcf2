package repocheck

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

// linkToTest matches a link whose text is a test or a benchmark. Its groups are
// the function and its file.
var linkToTest = regexp.MustCompile("\\[`((?:Test|Benchmark)\\w+)`\\]\\(([^)]+_test\\.go)\\)")

// TestManualLinks checks only the file, which remains when a test is renamed or
// moved.
func TestManualLinksToExistingTests(t *testing.T) {
	for page, text := range pages(t) {
		for _, link := range linkToTest.FindAllStringSubmatch(text, -1) {
			name, file := link[1], path.Join(path.Dir(page), link[2])
			if !declaresFunction(file, name) {
				t.Errorf("%s links to %s, which %s does not have", page, name, file)
			}
		}
	}
}

func TestManualIndexListsEachPage(t *testing.T) {
	const index = "docs/README.md"
	all := pages(t)
	for page := range all {
		name, isInManual := strings.CutPrefix(page, "docs/")
		if isInManual && page != index && !strings.Contains(all[index], "]("+name+")") {
			t.Errorf("%s does not link to %s", index, name)
		}
	}
}
