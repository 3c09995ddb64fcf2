package journal_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/disktest"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// seed selects what the power failures leave.
const seed = 1

// life is a sequence of two processes that use each file operation of a Folder.
// It knows what they have been promised.
type life struct {
	files     *disktest.FS
	table     *table
	allowed   map[string][]string // for each key, the latest saved value and all later ones
	changes   int
	discarded bool // the key "c" was discarded
}

func newLife() *life { return &life{files: disktest.New(), allowed: make(map[string][]string)} }

func (l *life) set(key, value string) {
	if l.allowed[key] == nil {
		l.allowed[key] = []string{""}
	}
	l.allowed[key] = append(l.allowed[key], value)
	l.table.set(key, value)
}

// change gives keys values that they have not had before.
func (l *life) change(keys ...string) {
	for _, key := range keys {
		l.changes++
		l.set(key, fmt.Sprint("value ", l.changes))
	}
}

// save calls Save or Close.
func (l *life) save(f func() error) error {
	before := maps.Clone(l.allowed)
	err := f()
	for key, values := range before {
		if err == nil {
			l.allowed[key] = l.allowed[key][len(values)-1:]
		}
	}
	return err
}

// start opens the folder, with as many attempts as necessary.
func (l *life) start() {
	for err := error(syscall.EIO); err != nil; {
		l.table, err = tryOpen(l.files, dir)
	}
	for key := range l.allowed {
		l.allowed[key] = append(l.allowed[key], l.table.values[key])
	}
}

// run ends before the second process calls Close.
func (l *life) run() {
	step := func(keys ...string) {
		l.change(keys...)
		if l.save(l.table.Save) == nil {
			_ = l.table.Compact()
		}
		time.Sleep(time.Minute)
	}
	for process := range 2 {
		l.start()
		name := fmt.Sprint("named ", process)
		l.table.next.Names = []string{name}
		step("a", "b", name)
		step("a", "c")
		l.set("b", "")
		step("a")
		l.table.during = func() { l.table.during = nil; l.change("during") }
		step("c")
		if value := l.table.values["c"]; process == 1 {
			l.table.next.Discarded = [][]byte{[]byte("c=" + value)}
			l.set("c", "")
			l.discarded = true
		}
		step("a")
		if process == 0 {
			_ = l.save(l.table.Close)
			if content, ok := l.files.Files()["data"]; ok {
				l.files.SetFile(dir+"/data", append(content, "a torn write"...))
			}
		}
	}
	l.set("a", "")
}

// verify checks what a process finds in the folder, and returns its table.
func (l *life) verify(files *disktest.FS) (*table, error) {
	tb, err := tryOpen(files, dir)
	if err != nil {
		return nil, err
	}
	for key, allowed := range l.allowed {
		if !slices.Contains(allowed, tb.values[key]) {
			return nil, fmt.Errorf("%s has %q, want one of %q", key, tb.values[key], allowed)
		}
	}
	for _, name := range []string{"named 0", "named 1"} {
		if tb.values[name] != "" && !slices.Contains(tb.Names(), name) {
			return nil, fmt.Errorf("the name %q is missing", name)
		}
	}
	if l.discarded && tb.values["c"] == "" {
		discarded := copies(files, "discarded-")
		if len(discarded) != 1 || !bytes.Contains(discarded[0], []byte("c=value")) {
			return nil, fmt.Errorf("the copies of the discarded value are %q", discarded)
		}
		if _, err := tryOpen(withFile(discarded[0]), dir); err != nil {
			return nil, fmt.Errorf("the copy of the discarded value: %w", err)
		}
	}
	return tb, nil
}

// crash checks the folder after a power failure. If twice is set, the process is
// killed instead, and the power fails during the first write of the next one.
func (l *life) crash(r *rand.Rand, twice bool) error {
	files := l.files.AfterKill()
	if !twice {
		files = files.AfterPowerFailure(r)
	}
	tb, err := l.verify(files)
	if err != nil {
		return err
	}
	files.Before(func(string, string) error {
		if twice && err == nil && r.IntN(4) == 0 {
			_, err = l.verify(files.AfterPowerFailure(r))
		}
		return nil
	})
	if err := tb.put("after the crash", "1"); err != nil {
		return err
	}
	if err != nil {
		return fmt.Errorf("in the next process: %w", err)
	}
	if after, err := tryOpen(files.AfterPowerFailure(r), dir); err != nil || !maps.Equal(after.values, tb.values) {
		return fmt.Errorf("the next process has saved %q, and its successor finds %q, %v", tb.values, after.values, err)
	}
	return nil
}

// TestCrashAtEachOperation kills the process or turns off the power before each
// file operation. Nothing may be lost for which Save has returned nil.
func TestCrashAtEachOperation(t *testing.T) {
	r, seen := rand.New(rand.NewPCG(seed, 0)), make(map[string]bool)
	synctest.Test(t, func(t *testing.T) {
		l, count := newLife(), 0
		l.files.Before(func(op, name string) error {
			count++
			seen[op] = true
			for i := range longtest.Pick(4, 40) {
				if err := l.crash(r, i%2 == 0); err != nil {
					t.Fatalf("before operation %d (%s %s): %v", count, op, name, err)
				}
			}
			return nil
		})
		l.run()
		check(t, l.save(l.table.Close))
	})
	for _, op := range []string{"mkdir", "lock", "read", "write", "sync", "rename", "syncdir", "truncate"} {
		if !seen[op] {
			t.Errorf("the test makes no call of %s", op)
		}
	}
}

// TestFailureAtEachOperation makes each file operation fail, alone or with the
// following ones. Nothing may be lost for which Save has returned nil, and all
// data must be stored when the disk works again.
func TestFailureAtEachOperation(t *testing.T) {
	r := rand.New(rand.NewPCG(seed, 0))
	for _, failures := range longtest.Pick([]int{1}, []int{1, 2, 5, 30}) {
		for first, count := 1, 1; first <= count; first++ {
			synctest.Test(t, func(t *testing.T) {
				l := newLife()
				count = 0
				l.files.Before(func(op, name string) error {
					if count++; count >= first && count < first+failures {
						return syscall.EIO
					}
					if count > first && count < first+failures+30 && r.IntN(10) == 0 {
						if err := l.crash(r, false); err != nil {
							t.Fatalf("%d failures from operation %d, crash before %d (%s %s): %v", failures, first, count, op, name, err)
						}
					}
					return nil
				})
				l.run()
				healed := first+failures <= count
				err := l.save(l.table.Close)
				if err != nil && !healed {
					return
				}
				if err == nil {
					_, err = l.verify(l.files.AfterPowerFailure(r))
				}
				if err != nil {
					t.Fatalf("%d failures from operation %d: %v", failures, first, err)
				}
			})
		}
	}
}

func TestWriteFile(t *testing.T) {
	r, files := rand.New(rand.NewPCG(1, 0)), disktest.New()
	tb := open(t, files, dir)
	check(t, tb.WriteFile("members", []byte("old")))
	allowed := []string{"old", "new"}
	crash := func(string, string) error {
		for range 20 {
			if got := string(files.AfterPowerFailure(r).Files()["members"]); !slices.Contains(allowed, got) {
				t.Fatalf("the file has %q, want one of %q", got, allowed)
			}
		}
		return nil
	}
	files.Before(crash)
	check(t, tb.WriteFile("members", []byte("new")))
	allowed = allowed[1:]
	_ = crash("", "")
	files.Before(nil)
}
