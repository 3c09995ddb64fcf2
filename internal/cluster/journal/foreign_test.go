package journal_test

import (
	"errors"
	"io"
	"path/filepath"
	"testing"

	"github.com/memberlist/memberlist/internal/cluster/journal"
	"github.com/memberlist/memberlist/internal/testutil/disktest"
)

// withHugeFile is a file system on which one file has 8 GiB: a beginning, and
// then zeros. It refuses to read much of it at once.
type withHugeFile struct {
	journal.FS
	name, beginning string
}

func (h withHugeFile) Open(name string, flag int) (journal.File, error) {
	if filepath.Base(name) == h.name {
		return hugeFile{beginning: h.beginning}, nil
	}
	return h.FS.Open(name, flag)
}

type hugeFile struct {
	journal.File
	beginning string
}

func (hugeFile) Size() (int64, error) { return 8 << 30, nil }
func (hugeFile) Close() error         { return nil }

func (h hugeFile) ReadAt(b []byte, offset int64) (int, error) {
	if offset > 0 || len(b) > 2*mib {
		return 0, io.ErrShortBuffer
	}
	copy(b, h.beginning)
	return len(b), nil
}

func TestHugeForeignFileIsRefusedUnread(t *testing.T) {
	for beginning, want := range map[string]error{
		"":                    journal.ErrDamaged,
		"SQLite format 3":     journal.ErrDamaged,
		"memberlist data 1\n": journal.ErrDamaged,
		"memberlist data 2\n": journal.ErrNewer,
	} {
		if _, err := tryOpen(withHugeFile{disktest.New(), "data", beginning}, dir); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", beginning, err, want)
		}
	}
	tb := open(t, withHugeFile{disktest.New(), "members", "x"}, dir)
	if _, err := tb.ReadFile("members"); err == nil || errors.Is(err, io.ErrShortBuffer) {
		t.Errorf("another file: %v", err)
	}
}
