// Gen derives the codes of package diagnose from the exported constants, which
// that package cannot import. It is run by go generate in the module's root.
package main

import (
	"fmt"
	"go/format"
	"log"
	"os"
	"regexp"
)

// The files, from the module's root.
const (
	source = "codes.go"
	target = "internal/core/diagnose/codes.go"
)

const layout = `// Code generated from codes.go of the root package by go generate. DO NOT EDIT.

package diagnose

// The codes. The root package explains each.
const (
%s)
`

var constant = regexp.MustCompile(`(?m)^\tCode(\w+ +Code = "\w+")`)

func main() {
	derived, err := derive(source)
	if err == nil {
		err = os.WriteFile(target, derived, 0o644)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// derive returns the content of target for the constants in a file.
func derive(file string) ([]byte, error) {
	exported, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var lines []byte
	for _, match := range constant.FindAllSubmatch(exported, -1) {
		lines = fmt.Appendf(lines, "%s\n", match[1])
	}
	return format.Source(fmt.Appendf(nil, layout, lines))
}
