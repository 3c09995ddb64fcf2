package journal_test

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/journal"
	"github.com/memberlist/memberlist/internal/testutil/disktest"
)

const (
	dir    = "/var/node"
	maxAge = 12 * time.Hour
	mib    = 1 << 20
)

// table is a map in a Folder. Its records are "key=value"; an empty value
// deletes the key.
type table struct {
	*journal.Folder
	values  map[string]string
	changed map[string]bool
	next    journal.Changes // without Records
	during  func()          // is called once, while the next rewrite is in progress
	kept    []string
	retired []string // the names that are no longer needed
}

func tryOpen(files journal.FS, dir string) (*table, error) {
	tb := &table{values: make(map[string]string), changed: make(map[string]bool)}
	var err error
	tb.Folder, err = journal.Open(journal.Options{
		FS: files, Dir: dir, Source: tb, MaxAge: maxAge, Kept: func(path string) { tb.kept = append(tb.kept, path) },
	}, func(record []byte) error {
		key, value, ok := strings.Cut(string(record), "=")
		if !ok {
			return errors.New("no equals sign")
		}
		tb.set(key, value)
		return nil
	})
	tb.Unsaved()
	return tb, err
}

func open(t testing.TB, files journal.FS, dir string) *table {
	t.Helper()
	tb, err := tryOpen(files, dir)
	check(t, err)
	t.Cleanup(tb.Unlock)
	return tb
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (tb *table) set(key, value string) {
	tb.changed[key], tb.values[key] = true, value
	if value == "" {
		delete(tb.values, key)
		tb.next.Erased = true
	}
}

// put changes a key, and does what package cluster does after a change.
func (tb *table) put(key, value string) error {
	tb.set(key, value)
	err := tb.Save()
	if err == nil {
		_ = tb.Compact()
	}
	return err
}

func (tb *table) records(keys iter.Seq[string]) (records [][]byte) {
	for _, key := range slices.Sorted(keys) {
		records = append(records, []byte(key+"="+tb.values[key]))
	}
	return records
}

func (tb *table) HasUnsaved() bool { return len(tb.changed) > 0 }

func (tb *table) Unsaved() (c journal.Changes) {
	c, tb.next = tb.next, journal.Changes{}
	c.Records = tb.records(maps.Keys(tb.changed))
	clear(tb.changed)
	return c
}

func (tb *table) All() iter.Seq[[]byte] {
	records := tb.records(maps.Keys(tb.values))
	return func(yield func([]byte) bool) {
		slices.Values(records)(yield)
		if tb.during != nil {
			tb.during()
		}
	}
}

func (tb *table) AllNames() []string {
	return slices.DeleteFunc(slices.Clone(tb.Names()), func(name string) bool { return slices.Contains(tb.retired, name) })
}

// wantStored checks that a process would find the values of a table.
func wantStored(t *testing.T, files *disktest.FS, tb *table) {
	t.Helper()
	if got := open(t, files.AfterKill(), dir).values; !maps.Equal(got, tb.values) {
		t.Errorf("stored: %.20q, want %.20q", got, tb.values)
	}
}

// copies returns the contents of the files whose names have a prefix.
func copies(files *disktest.FS, prefix string) (contents [][]byte) {
	for name, content := range files.Files() {
		if strings.HasPrefix(name, prefix) && !strings.HasSuffix(name, ".new") {
			contents = append(contents, content)
		}
	}
	return contents
}

// fill puts this many values of 100 kB.
func fill(t *testing.T, tb *table, values int) {
	for i := range values {
		tb.set(fmt.Sprint("large", i), strings.Repeat("x", 100_000))
	}
	check(t, tb.Save())
}

func TestFileStaysShort(t *testing.T) {
	const values, size = 12, 12 * 100_000
	for name, capacity := range map[string]int64{"large disk": 100 * size, "little more than a second copy": 2.4 * size} {
		t.Run(name, func(t *testing.T) {
			files := disktest.New()
			files.SetCapacity(capacity)
			tb := open(t, files, dir)
			fill(t, tb, values)
			for i := range 30 {
				check(t, tb.put("large0", fmt.Sprint(i, strings.Repeat("y", 100_000))))
				if got := len(files.Files()["data"]); got > 2*size+mib+size/values {
					t.Fatalf("the file has %d bytes for %d bytes of data", got, size)
				}
			}
			wantStored(t, files, tb)
		})
	}
}

// On a disk without room for a second copy, changes are appended as long as they
// fit, also after the disk was full. The disk is not filled by failing rewrites.
func TestNoRoomForCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := disktest.New()
		tb := open(t, files, dir)
		fill(t, tb, 10)
		before := files.Written()
		for i := range 30 {
			full := i >= 10 && i < 20
			files.SetCapacity(map[bool]int64{false: 1_500_000, true: 0}[full])
			if err := tb.put(fmt.Sprint("large", i%3), ""); full != journal.IsFull(err) || !full && err != nil {
				t.Fatalf("full: %v, and Save returns %v", full, err)
			}
			time.Sleep(10 * time.Minute)
		}
		wantStored(t, files, tb)
		if written := files.Written() - before; written > 10_000 {
			t.Errorf("%d bytes were written for 30 deletions", written)
		}
		files.SetCapacity(10 * mib)
		check(t, tb.put("last", "1"))
		if size := len(files.Files()["data"]); size > 800_000 {
			t.Errorf("with room for a copy, the file still has %d bytes", size)
		}
	})
}

// A change that does not fit is stored when other data has been deleted.
func TestRewriteMakesRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := disktest.New()
		files.SetCapacity(1_050_000)
		tb := open(t, files, dir)
		fill(t, tb, 10)
		if err := tb.put("too large", strings.Repeat("x", 100_000)); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("Save returns %v", err)
		}
		before := files.Written()
		time.Sleep(time.Minute)
		if err := tb.Save(); err == nil || files.Written() > before {
			t.Errorf("another attempt writes %d bytes and returns %v", files.Written()-before, err)
		}
		for key := range tb.values {
			tb.set(key, "")
		}
		time.Sleep(time.Minute)
		check(t, tb.put("small", "1"))
		wantStored(t, files, tb)
	})
}

func TestObsoleteValuesLeaveTheDisk(t *testing.T) {
	for name, c := range map[string]struct {
		value string
		end   func(*table) error
		limit time.Duration
	}{
		"deleted":           {"", nil, 31 * time.Second},
		"replaced":          {"other", nil, time.Hour},
		"deleted, and stop": {"", (*table).Close, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				files := disktest.New()
				tb := open(t, files, dir)
				check(t, tb.put("password", "secret"))
				check(t, tb.put("password", c.value))
				if c.end != nil {
					check(t, c.end(tb))
				} else if wait := time.Until(tb.CompactAt()); wait > c.limit {
					t.Errorf("the next rewrite is in %v", wait)
				} else {
					time.Sleep(wait)
					check(t, tb.Compact())
					if wait := time.Until(tb.CompactAt()); wait != maxAge {
						t.Errorf("without changes, the next rewrite is in %v", wait)
					}
				}
				for name, content := range files.Files() {
					if bytes.Contains(content, []byte("secret")) {
						t.Errorf("%s has the value", name)
					}
				}
			})
		})
	}
}

// Changes that are made during a rewrite do not wait for its end.
func TestChangeDuringRewrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := disktest.New()
		tb := open(t, files, dir)
		check(t, tb.put("key", "old"))
		calls, renames := 0, 0
		tb.during = func() { calls++; tb.set("key", fmt.Sprint("new ", calls)) }
		files.Before(func(op, _ string) error {
			if op == "rename" {
				renames++
				wantStored(t, files, tb)
			}
			return nil
		})
		time.Sleep(maxAge)
		check(t, tb.Compact())
		if wantStored(t, files, tb); renames != 1 {
			t.Errorf("the file was replaced %d times", renames)
		}
	})
}

// The changes during a rewrite stay in memory until its end, and then follow the
// other records. On a disk that cannot keep up, their size must have a limit.
func TestManyChangesDuringRewrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := disktest.New()
		tb := open(t, files, dir)
		for i := range 5 {
			tb.set(fmt.Sprint("key", i), strings.Repeat("x", mib))
		}
		check(t, tb.Save())
		changes := 0
		files.Before(func(op, name string) error {
			if op == "sync" && strings.HasSuffix(name, ".new") {
				changes++
				tb.set("hot", fmt.Sprint(changes, strings.Repeat("x", 8*mib)))
			}
			return nil
		})
		time.Sleep(maxAge)
		check(t, tb.Compact())
		if size := len(files.Files()["data"]); changes < 5 || size > (5+16+1)*mib {
			t.Errorf("after %d changes, the new file has %d bytes", changes, size)
		}
		check(t, tb.Save())
		wantStored(t, files, tb)
	})
}

// If the source has lost track of its changes, all data is written again.
func TestIncompleteChanges(t *testing.T) {
	files := disktest.New()
	tb := open(t, files, dir)
	check(t, tb.put("key", "1"))
	tb.values["untracked"], tb.next.Incomplete = "1", true
	check(t, tb.put("key", "2"))
	wantStored(t, files, tb)
}

func TestVersionFollowsNeedOfFloors(t *testing.T) {
	files := disktest.New()
	tb := open(t, files, dir)
	for i, needed := range []bool{true, true, false, true} {
		tb.next.NeedsFloors, tb.next.Names = needed, []string{fmt.Sprint(i)}
		check(t, tb.put("key", fmt.Sprint(i)))
		if next := open(t, files.AfterKill(), dir); next.NeedsFloors() != needed || len(next.Names()) != i+1 {
			t.Errorf("write %d: NeedsFloors is %v, and the names are %q", i, next.NeedsFloors(), next.Names())
		}
	}
}

// TestFileIsChanged changes the files of an open folder as an operator may. The
// next process must find all data, and the operator a copy of the other file.
func TestFileIsChanged(t *testing.T) {
	for name, change := range map[string]func(file string, other []byte) error{
		"overwritten": func(file string, other []byte) error { return os.WriteFile(file, other, 0o600) },
		"replaced": func(file string, other []byte) error {
			return errors.Join(os.WriteFile(file+".copy", other, 0o600), os.Rename(file+".copy", file))
		},
		"another folder": func(file string, other []byte) error {
			dir := filepath.Dir(file)
			if err := os.Rename(dir, dir+".hidden"); err != nil {
				return errors.ErrUnsupported // Windows does not move a locked file
			}
			return errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(file, other, 0o600))
		},
	} {
		for _, value := range []string{"", "of this size", "that is a longer one"} {
			t.Run(name+"/"+value, func(t *testing.T) {
				files := disktest.New()
				check(t, open(t, files, dir).put("key", value))
				other := files.Files()["data"]

				dir := filepath.Join(t.TempDir(), "node")
				tb := open(t, journal.System{}, dir)
				tb.next.Names = []string{"prices"}
				check(t, tb.put("key", "OF THIS SIZE"))
				if err := change(filepath.Join(dir, "data"), other); errors.Is(err, errors.ErrUnsupported) {
					t.Skip(err)
				} else {
					check(t, err)
				}
				check(t, tb.put("later", "1"))
				if _, err := tryOpen(journal.System{}, dir); !errors.Is(err, journal.ErrInUse) {
					t.Errorf("a second Open returns %v", err)
				}
				check(t, tb.Close())
				if next := open(t, journal.System{}, dir); !maps.Equal(next.values, tb.values) || len(next.Names()) != 1 {
					t.Errorf("stored: %q and the names %q", next.values, next.Names())
				}
				if len(tb.kept) != 1 {
					t.Fatalf("copies: %q", tb.kept)
				}
				if kept, err := os.ReadFile(tb.kept[0]); !bytes.Equal(kept, other) {
					t.Errorf("the copy has %q, want %q: %v", kept, other, err)
				}
			})
		}
	}
}

// A folder that is removed is not created again: it may be on a volume that was
// unmounted. When it is back, the data is stored, unless another process uses it.
func TestRemovedFolder(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "node")
	tb := open(t, journal.System{}, dir)
	check(t, tb.put("before", "1"))
	if err := os.RemoveAll(dir); err != nil {
		t.Skip("this system does not remove open files: ", err)
	}
	if err := tb.put("during", "1"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the folder, Save returns %v", err)
	}
	other := open(t, journal.System{}, dir)
	if err := tb.Save(); !errors.Is(err, journal.ErrInUse) {
		t.Errorf("with another process, Save returns %v", err)
	}
	other.Unlock()
	check(t, tb.Close())
	if got := open(t, journal.System{}, dir).values; len(got) != 2 {
		t.Errorf("stored: %q", got)
	}
}

// Between fork and exec, a child process shares the open files of its parent.
func TestLockEndsWhileForking(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no fork")
	}
	dir, done := t.TempDir(), make(chan struct{})
	go func() {
		defer close(done)
		for range 20 {
			_ = exec.Command(filepath.Join(dir, "no such program")).Run()
		}
	}()
	for {
		tb, err := tryOpen(journal.System{}, dir)
		check(t, err)
		tb.Unlock()
		select {
		case <-done:
			return
		default:
		}
	}
}

// A name that returns while the data is rewritten is needed again.
func TestRewriteRemovesRetiredNames(t *testing.T) {
	files := disktest.New()
	tb := open(t, files, dir)
	tb.next.Names = []string{"retired", "used", "returned"}
	check(t, tb.put("key", "value"))
	tb.retired, tb.next.Erased = []string{"retired", "returned"}, true
	tb.during = func() { // the first pass only measures the records
		tb.during = func() {
			tb.during, tb.next.Names = nil, []string{"returned"}
			tb.set("other", "value")
		}
	}
	check(t, tb.Close())
	if got := open(t, files.AfterKill(), dir).Names(); !slices.Equal(got, []string{"used", "returned"}) {
		t.Errorf("the names are %q", got)
	}
}

func TestNames(t *testing.T) {
	files := disktest.New()
	for _, names := range [][]string{{"a", "b"}, {"b", "c"}, {"a"}} {
		tb := open(t, files, dir)
		tb.next.Names = names
		check(t, tb.put("key", "value"))
		check(t, tb.Close())
	}
	if got := open(t, files.AfterKill(), dir).Names(); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("the names are %q", got)
	}
	data, _ := filepath.Abs(dir + "/data")
	check(t, files.Remove(data))
	if got := open(t, files, dir).Names(); len(got) > 0 {
		t.Errorf("without data, the names are %q", got)
	}
}
