package journal_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/cluster/journal"
	"github.com/memberlist/memberlist/internal/testutil/disktest"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// sample is a file with a base and three appended writes of three keys each.
type sample struct {
	base    int    // size of the base
	last    int    // offset of the last write
	content []byte // after the last write
	closed  []byte // after Close
	values  map[string]string
}

func newSample(t testing.TB, value string) (s sample) {
	files := disktest.New()
	tb := open(t, files, dir)
	for write := range 4 {
		s.last = len(files.Files()["data"])
		if write == 1 {
			s.base = s.last
		}
		for key := range 3 {
			tb.set(fmt.Sprint(write, key), value+"\x00")
		}
		check(t, tb.Save())
	}
	s.content, s.values = files.Files()["data"], tb.values
	check(t, tb.Close())
	s.closed = files.Files()["data"]
	return s
}

func withFile(content []byte) *disktest.FS {
	files := disktest.New()
	files.SetFile(dir+"/data", content)
	return files
}

// oldFrames returns frames without marks, as in the oldest stored data.
func oldFrames(records ...string) (b []byte) {
	sum := func(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }
	for _, r := range records {
		b = binary.LittleEndian.AppendUint32(b, uint32(len(r)))
		b = binary.LittleEndian.AppendUint32(b, sum(b[len(b)-4:]))
		b = append(append(binary.LittleEndian.AppendUint32(b, sum([]byte(r))), r...), 1)
	}
	return b
}

// TestTornWrite replaces each part of the last write by what a power failure may
// leave there. All earlier writes must be read, further ones must be stored, and
// what is removed must be copied.
func TestTornWrite(t *testing.T) {
	s, previous := newSample(t, "new"), newSample(t, "old")
	random := make([]byte, len(s.content))
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	try := func(what string, content []byte) {
		files := withFile(content)
		tb, err := tryOpen(files, dir)
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		for key, want := range s.values {
			if got, ok := tb.values[key]; got != want && (ok || key[0] != '3') {
				t.Fatalf("%s: key %s has %q", what, key, got)
			}
		}
		check(t, tb.put("later", "1"))
		wantStored(t, files, tb)
		rest := bytes.Join(copies(files, "data.removed-"), nil)
		remaining := bytes.TrimRight(bytes.TrimSuffix(content, rest), "\x00")
		if !bytes.HasPrefix(files.Files()["data"], remaining) {
			t.Fatalf("%s: bytes were removed without a copy", what)
		}
	}
	for from := s.last; from < len(s.content); from += longtest.Pick(3, 1) {
		try(fmt.Sprint("cut at ", from), s.content[:from])
		for name, other := range map[string][]byte{
			"zeros":         make([]byte, len(s.content)),
			"random bytes":  random[from:],
			"the same file": s.content[s.base+1:],
			"another file":  previous.content[s.last:],
		} {
			for _, length := range []int{20, len(s.content) - from} {
				content := slices.Clone(s.content)
				copy(content[from:], other[:min(length, len(other))])
				try(fmt.Sprintf("%d bytes of %s at %d", length, name, from), content)
			}
		}
	}
}

// TestDamage changes each byte before the last write, or shortens the base. Open
// must return an error, unless all records are intact, and change nothing.
func TestDamage(t *testing.T) {
	s := newSample(t, "v")
	old := slices.Concat([]byte("memberlist data 1\n"), oldFrames("a=1", "", "b=2", "c=3"))
	mixed := slices.Concat(s.content, oldFrames("a=1", "b=2"))
	for name, c := range map[string]struct {
		content []byte
		last    int
	}{
		"killed":              {s.content, s.last},
		"closed":              {s.closed, len(s.closed)},
		"unmarked":            {old, len(old) - len(oldFrames("c=3"))},
		"unmarked at the end": {mixed, len(mixed) - len(oldFrames("b=2"))},
	} {
		want := open(t, withFile(c.content), dir).values
		try := func(what string, damaged []byte) {
			files := withFile(damaged)
			tb, err := tryOpen(files, dir)
			if err == nil && !maps.Equal(tb.values, want) || err != nil && !errors.Is(err, journal.ErrDamaged) && !errors.Is(err, journal.ErrNewer) {
				t.Errorf("%s, %s: Open reads %q and returns %v", name, what, tb.values, err)
			}
			if !bytes.Equal(files.Files()["data"], damaged) {
				t.Errorf("%s, %s: the file was changed", name, what)
			}
		}
		for i := range c.last {
			for _, bit := range []byte{0x01, 0x80} {
				damaged := slices.Clone(c.content)
				damaged[i] ^= bit
				try(fmt.Sprintf("byte %d changed by %x", i, bit), damaged)
			}
		}
		for length := range bytes.Index(c.content, oldFrames("")[:12]) + 13 {
			try(fmt.Sprint("cut at ", length), c.content[:length])
		}
	}
}

// Unmarked frames may follow what a power failure has left of a mark.
func TestWritesWithoutMarks(t *testing.T) {
	s := newSample(t, "v")
	for frames := range 5 {
		content := slices.Concat(s.content[:s.last+frames*len(oldFrames(""))], oldFrames("old=1"))
		if got := open(t, withFile(content), dir).values; got["old"] != "1" || len(got) != 10 {
			t.Errorf("after %d frames of a mark: %q", frames, got)
		}
	}
}

func TestUnreadableFiles(t *testing.T) {
	content := newSample(t, "v").content
	for want, content := range map[error][]byte{
		journal.ErrNewer:   bytes.Replace(content, []byte("data 1"), []byte("data 2"), 1),
		journal.ErrDamaged: append(content, oldFrames("invalid record")...),
	} {
		if _, err := tryOpen(withFile(content), dir); !errors.Is(err, want) || !strings.Contains(err.Error(), "data: ") {
			t.Errorf("Open returns %v, want %v", err, want)
		}
	}
}

// Whatever a file contains, Open refuses it or can continue it.
func FuzzOpen(f *testing.F) {
	s := newSample(f, "v")
	f.Add(s.closed)
	f.Add(append(s.content[:s.last+60:s.last+60], oldFrames("a=1")...))
	f.Fuzz(func(t *testing.T, content []byte) {
		files := withFile(content)
		if tb, err := tryOpen(files, dir); err == nil {
			check(t, tb.put("later", "1"))
			wantStored(t, files, tb)
		}
	})
}

// BenchmarkOpen reads a file of 20,000 records, without and with 4 MiB of zeros
// at its end.
func BenchmarkOpen(b *testing.B) {
	content := slices.Concat([]byte("memberlist data 1\n"), oldFrames(slices.Repeat([]string{"key=value", ""}, 20_000)...))
	for name, zeros := range map[string]int{"intact": 0, "zeros": 4 * mib} {
		files := withFile(slices.Concat(content, make([]byte, zeros)))
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				open(b, files, dir).Unlock()
			}
		})
	}
}
