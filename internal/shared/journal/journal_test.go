package journal

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// open opens a journal and returns its records as text.
func open(t *testing.T, dir string) (*Journal, []string) {
	t.Helper()
	j, records, err := tryOpen(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	return j, records
}

func tryOpen(dir string) (j *Journal, records []string, err error) {
	j, err = Open(dir, func(r []byte) error { records = append(records, string(r)); return nil })
	return j, records, err
}

// rewrite replaces the file by one with the given records.
func rewrite(t *testing.T, j *Journal, records ...string) {
	t.Helper()
	if err := j.Rewrite(all(records), func() [][]byte { return nil }); err != nil {
		t.Fatal(err)
	}
}

func all(records []string) func(func([]byte) bool) {
	return func(yield func([]byte) bool) {
		for _, r := range records {
			if !yield([]byte(r)) {
				return
			}
		}
	}
}

// sample creates a file with two records from Rewrite and two from Append. It
// returns the content of the file, and the length of the first part.
func sample(t *testing.T) (content []byte, base int) {
	t.Helper()
	dir := t.TempDir()
	j, _ := open(t, dir)
	rewrite(t, j, "one", "two")
	for _, r := range []string{"three", "four\x00"} {
		if err := j.Append([]byte(r)); err != nil {
			t.Fatal(err)
		}
	}
	content, err := os.ReadFile(filepath.Join(dir, "data"))
	if err != nil {
		t.Fatal(err)
	}
	return content, int(j.base)
}

// withFile returns a folder with a file.
func withFile(t *testing.T, content []byte) (dir string) {
	t.Helper()
	dir = t.TempDir()
	setFile(t, dir, content)
	return dir
}

// setFile replaces the file in a folder.
func setFile(t *testing.T, dir string, content []byte) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "data"), content, 0o600); err != nil {
		t.Fatal(err)
	}
}

var sampleRecords = []string{"one", "two", "three", "four\x00"}

// TestUnfinishedWrite shortens the file at each possible length, or replaces its
// end by zeros. If only appended records are affected, all complete ones must be
// read, and the journal must accept new ones.
func TestUnfinishedWrite(t *testing.T) {
	content, base := sample(t)
	dir := t.TempDir()
	for length := base; length < len(content); length++ {
		for _, tail := range [][]byte{nil, make([]byte, len(content)-length)} {
			setFile(t, dir, append(slices.Clone(content[:length]), tail...))
			j, records := open(t, dir)
			if !slices.Equal(records, sampleRecords[:len(records)]) || len(records) < 2 {
				t.Fatalf("%d of %d bytes: %q", length, len(content), records)
			}
			if err := j.Append([]byte("new")); err != nil {
				t.Fatal(err)
			}
			j.Close()
			j, after := open(t, dir)
			if !slices.Equal(after, append(records, "new")) {
				t.Fatalf("%d of %d bytes: %q after an Append to %q", length, len(content), after, records)
			}
			j.Close()
		}
	}
}

// TestDamage changes each byte of the file, or shortens its first part. Open must
// return an error and leave the file unchanged. It returns no error if only an
// end mark is damaged, because all records are intact.
func TestDamage(t *testing.T) {
	content, base := sample(t)
	dir := t.TempDir()
	check := func(what string, damaged []byte) {
		t.Helper()
		setFile(t, dir, damaged)
		if j, records, err := tryOpen(dir); err == nil {
			j.Close()
			if !slices.Equal(records, sampleRecords) {
				t.Errorf("%s: no error, and the records %q", what, records)
			}
		} else if !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNewer) {
			t.Errorf("%s: %v", what, err)
		}
		if after, _ := os.ReadFile(filepath.Join(dir, "data")); !bytes.Equal(after, damaged) {
			t.Errorf("%s: the file was changed", what)
		}
	}
	for i := range content {
		for _, bit := range []byte{0x01, 0x80} {
			damaged := slices.Clone(content)
			damaged[i] ^= bit
			check(fmt.Sprintf("byte %d changed by %x", i, bit), damaged)
		}
	}
	for length := range base {
		check(fmt.Sprintf("%d of %d bytes", length, len(content)), content[:length])
	}
}

// TestNewerFormat opens a file with a later version of the format.
func TestNewerFormat(t *testing.T) {
	content, _ := sample(t)
	newer := bytes.Replace(content, header(Version), header(Version+1), 1)
	if _, _, err := tryOpen(withFile(t, newer)); !errors.Is(err, ErrNewer) {
		t.Errorf("got %v", err)
	}
}

// TestFolderInUse opens the same folder twice.
func TestFolderInUse(t *testing.T) {
	dir := t.TempDir()
	j, _ := open(t, dir)
	if _, _, err := tryOpen(dir); !errors.Is(err, ErrInUse) {
		t.Errorf("the second Open: %v", err)
	}
	j.Close()
	open(t, dir)
}

// TestRewrite makes changes while the file is replaced. After each of them, both
// the current file and the new one must contain it.
func TestRewrite(t *testing.T) {
	dir := t.TempDir()
	j, _ := open(t, dir)
	rewrite(t, j, "old")
	n := 0
	if err := j.Rewrite(all([]string{"a", "b"}), func() [][]byte {
		n++
		if n == 2 { // as if the process was killed now
			content, _ := os.ReadFile(filepath.Join(dir, "data"))
			if _, records := open(t, withFile(t, content)); !slices.Equal(records, []string{"old", "change 1"}) {
				t.Errorf("the current file has %q", records)
			}
		}
		return [][]byte{fmt.Append(nil, "change ", n)}
	}); err != nil {
		t.Fatal(err)
	}
	j.Close()
	if _, records := open(t, dir); !slices.Equal(records, []string{"a", "b", "change 1", "change 2"}) {
		t.Errorf("the new file has %q", records)
	}
}

// TestFailedWrites makes Rewrite and then Append fail. The existing records must
// remain, and a later Rewrite must succeed.
func TestFailedWrites(t *testing.T) {
	dir := t.TempDir()
	j, _ := open(t, dir)
	rewrite(t, j, "old")
	obstacle := filepath.Join(dir, "data.new")
	if err := os.Mkdir(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := j.Rewrite(all(nil), func() [][]byte { return nil }); err == nil || !j.CanAppend() {
		t.Errorf("Rewrite returns %v, and Append is possible: %v", err, j.CanAppend())
	}
	j.file.Close()
	if err := j.Append([]byte("x")); err == nil || j.CanAppend() {
		t.Errorf("Append returns %v, and is still possible: %v", err, j.CanAppend())
	}
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	rewrite(t, j, "new")
	j.Close()
	if _, records := open(t, dir); !slices.Equal(records, []string{"new"}) {
		t.Errorf("the file has %q", records)
	}
}

// TestRemovedFolder removes the folder of an open journal, and creates it again.
// Append must not succeed, because the records would be lost.
func TestRemovedFolder(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "node")
	j, _ := open(t, dir)
	rewrite(t, j, "old")
	if err := os.RemoveAll(dir); err != nil {
		t.Skip("this system does not remove open files: ", err)
	}
	if err := j.Append([]byte("x")); !errors.Is(err, os.ErrNotExist) || j.CanAppend() {
		t.Errorf("Append returns %v, and is still possible: %v", err, j.CanAppend())
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	rewrite(t, j, "new")
	j.Close()
	if _, records := open(t, dir); !slices.Equal(records, []string{"new"}) {
		t.Errorf("the file has %q", records)
	}
}

// TestGrown appends to a journal until it should be rewritten.
func TestGrown(t *testing.T) {
	j, _ := open(t, t.TempDir())
	rewrite(t, j, strings.Repeat("x", minGrowth))
	for i := range 5 {
		if want := i > 2; j.Grown() != want { // the file has more than 1 MiB, and may grow by twice that and 1 MiB
			t.Errorf("after %d MiB, Grown returns %v", i, !want)
		}
		if err := j.Append(make([]byte, minGrowth)); err != nil {
			t.Fatal(err)
		}
	}
}
