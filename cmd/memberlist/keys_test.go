package main

import (
	"encoding/base64"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
)

// TestKeys lists and rotates the keys of two members, and then tries to use the
// previous key.
func TestKeys(t *testing.T) {
	t.Parallel()
	var seed string
	for _, name := range []string{"a", "b"} {
		conf := localConfig(name)
		conf.SecretKey = secretKey
		node := cluster.New(conf, cluster.Options{Seeds: discover.Static(seed)})
		if err := node.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		seed = node.Memberlist().LocalNode().Address()
	}
	file := func(name, key string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(base64.StdEncoding.EncodeToString([]byte(key))), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	newKey := "another key of 24 bytes."
	old, next := file("old", string(secretKey)), file("new", newKey)
	run := func(args ...string) (string, error) {
		var out strings.Builder
		err := run(t.Context(), append([]string{"keys", "-timeout", "30s"}, args...), &out, io.Discard)
		return out.String(), err
	}
	oldText, newText := base64.StdEncoding.EncodeToString(secretKey), base64.StdEncoding.EncodeToString([]byte(newKey))
	if out, err := run("-key-file", old, seed); err != nil || out != "a\t"+oldText+"\nb\t"+oldText+"\n" {
		t.Errorf("list: %q, %v", out, err)
	}
	if out, err := run("-json", "-key-file", old, seed); err != nil || out != `[{"name":"a","keys":["`+oldText+`"]},{"name":"b","keys":["`+oldText+`"]}]`+"\n" {
		t.Errorf("list as JSON: %q, %v", out, err)
	}
	if out, err := run("-key-file", old, seed, "rotate", next); err != nil || out != "a\t"+newText+"\nb\t"+newText+"\n" {
		t.Errorf("rotate: %q, %v", out, err)
	}
	if out, err := run("-key-file", next, seed, "use", old); err == nil || !strings.Contains(out, "a\terror: ") {
		t.Errorf("use of a key that is not installed: %q, %v", out, err)
	}
	for _, args := range [][]string{{seed}, {"-key-file", next, seed, "use"}, {"-key-file", next, seed, "explode", next}} {
		if out, err := run(args...); err == nil {
			t.Errorf("%q: %q", args, out)
		}
	}
}

// Nobody must believe that keys changes only the selected members.
func TestKeysWarnsOfFilters(t *testing.T) {
	for _, flag := range []string{"-name=a", "-state=alive", "-meta=web", "-json"} {
		var notes strings.Builder
		err := run(t.Context(), []string{"keys", flag, "127.0.0.1"}, io.Discard, &notes) // ends without -key-file, before it connects
		if errors.Is(err, errUsage) || strings.Contains(notes.String(), "all members") != (flag != "-json") {
			t.Errorf("%s: %q, %v", flag, notes.String(), err)
		}
	}
}
