package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestScaleReplacesItsTable(t *testing.T) {
	const before, after = "| another table |\n|---|\n\n", "\ntext\n"
	page := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(page, []byte(before+"| one cluster | old |\n|---|---|\n"+after), 0o600); err != nil {
		t.Fatal(err)
	}
	var table strings.Builder
	if err := run([]string{"scale", "-n", "12", "-page", page}, &table, io.Discard); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(table.String(), "| healthy members that were declared dead | 0 | 0 |") {
		t.Errorf("the table is\n%s", &table)
	}
	if got, _ := os.ReadFile(page); string(got) != before+table.String()+after {
		t.Errorf("the page is\n%s", got)
	}
}

// The run takes minutes, so a wrong page must be reported before it.
func TestPageIsCheckedFirst(t *testing.T) {
	for _, args := range [][]string{{"scale", "-n", "12"}, {"agreement"}} {
		var output strings.Builder
		if err := run(append(args, "-page", "main.go"), &output, &output); err == nil || output.Len() > 0 {
			t.Errorf("%v: error %v after %q", args, err, &output)
		}
	}
}
