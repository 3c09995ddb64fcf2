// Command generate generates package reference from package ours. Run go
// generate in folder ours.
package main

import (
	"log"
	"os"
	"path/filepath"

	"github.com/memberlist/memberlist/dev/compare/adapter/generate/derive"
)

func main() {
	files, err := filepath.Glob("*.go")
	if err != nil || len(files) == 0 {
		log.Fatal("no Go files in the current folder: run go generate in folder ours ", err)
	}
	for _, name := range files {
		source, err := os.ReadFile(name)
		if err != nil {
			log.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join("..", "reference", name), derive.Reference(name, source), 0o644); err != nil {
			log.Fatal(err)
		}
	}
}
