package main

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func TestEachCodeHasAConstant(t *testing.T) {
	const root = "../../../../"
	want, deriveErr := derive(root + source)
	got, readErr := os.ReadFile(root + target)
	if err := errors.Join(deriveErr, readErr); err != nil {
		t.Fatal(err)
	}
	if strings.ReplaceAll(string(got), "\r\n", "\n") != string(want) {
		t.Errorf("%s is out of date: run go generate in the module's root", target)
	}
}
