package main

// This file decides which bytes the command put stores.

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/text"
)

// maxInput ends the reading of an endless pipe. Maps refuse far smaller values.
const maxInput = 16 << 20

// readValue returns the last argument, or the content of -value-file.
func (r *request) readValue() (string, error) {
	switch r.valueFile {
	case "":
		return r.args[3], nil
	case "-":
		content, err := io.ReadAll(io.LimitReader(os.Stdin, maxInput+1))
		if len(content) > maxInput {
			return "", fmt.Errorf("standard input is longer than the maximum of %d MiB", maxInput>>20)
		}
		return string(content), err
	}
	content, err := text.ReadFile(r.valueFile)
	return string(content), err
}

// valueFor returns the value to store under a key. It warns if the members seem
// to expect JSON, and the value is none.
func (r *request) valueFor(m *cluster.Map[string], key string) string {
	if isJSON(r.value) || !expectsJSON(m, key) {
		return r.value
	}
	if plain, err := text.Decode([]byte(r.value)); err == nil && hasByteOrderMark(r.value) && isJSON(plain) {
		fmt.Fprintln(r.notes, "memberlist: the map holds JSON, so the value is stored as UTF-8 without its byte order mark")
		return plain
	}
	fmt.Fprintln(r.notes, "memberlist: the map holds JSON and the new value is not JSON, so members may be unable to decode it")
	return r.value
}

// expectsJSON reports whether a key's value is JSON, or else all other values are.
func expectsJSON(m *cluster.Map[string], key string) (found bool) {
	if old, _ := m.Get(key); isJSON(old) {
		return true
	}
	for other, value := range m.All() {
		if other == key {
			continue
		}
		if !isJSON(value) {
			return false
		}
		found = true
	}
	return found
}

func isJSON(s string) bool { return json.Valid([]byte(s)) }

// hasByteOrderMark recognizes UTF-8 and UTF-16 as Notepad and PowerShell save them.
func hasByteOrderMark(s string) bool {
	return slices.ContainsFunc([]string{"\ufeff", "\xff\xfe", "\xfe\xff"}, func(mark string) bool { return strings.HasPrefix(s, mark) })
}
