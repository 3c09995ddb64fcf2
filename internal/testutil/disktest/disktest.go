// Package disktest has an in-memory file system whose operations can fail or
// block, and which can lose its power.
package disktest

import (
	"io"
	"io/fs"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/memberlist/memberlist/internal/cluster/journal"
)

// blockSize is the unit in which a power failure loses data. It is small, so
// that short writes are torn as well.
const blockSize = 32

// FS implements journal.FS. It is safe for concurrent use.
type FS struct {
	mu       sync.Mutex
	before   func(op, name string) error
	capacity int64
	names    map[string]*inode // by path
	durable  map[string]*inode // the names that survive a power failure for certain
	freed    []byte            // content of the file that was replaced last
	written  int64
}

// inode is a file or a folder. The bytes of its slices are never changed.
type inode struct {
	isDir   bool
	locked  bool
	content []byte
	synced  []byte // content at the latest Sync
}

// New returns an empty file system without a limit.
func New() *FS {
	return &FS{capacity: math.MaxInt64, names: make(map[string]*inode), durable: make(map[string]*inode)}
}

// Before sets a function that is called before each operation, and may block.
// If it returns an error, the operation fails; a write stores half of its bytes.
func (f *FS) Before(hook func(op, name string) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.before = hook
}

// SetCapacity limits the total size of the files.
func (f *FS) SetCapacity(bytes int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.capacity = bytes
}

// Written returns the number of bytes that were written.
func (f *FS) Written() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.written
}

// Files returns the contents of all files by their base names.
func (f *FS) Files() map[string][]byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	files := make(map[string][]byte)
	for path, node := range f.names {
		if !node.isDir {
			files[filepath.Base(path)] = slices.Clone(node.content)
		}
	}
	return files
}

// SetFile durably creates or replaces a file, and its folders.
func (f *FS) SetFile(path string, content []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	path, _ = filepath.Abs(path)
	content = slices.Clone(content)
	for node := (&inode{content: content, synced: content}); !isRoot(path); node = (&inode{isDir: true}) {
		f.names[path], f.durable[path] = node, node
		path = filepath.Dir(path)
	}
}

// AfterKill returns the file system that a process finds after this one is
// killed: an independent copy without locks.
func (f *FS) AfterKill() *FS {
	f.mu.Lock()
	defer f.mu.Unlock()
	copies := make(map[*inode]*inode)
	clone := func(names map[string]*inode) map[string]*inode {
		names = maps.Clone(names)
		for path, node := range names {
			if copies[node] == nil {
				copies[node] = &inode{isDir: node.isDir, content: slices.Clip(node.content), synced: node.synced}
			}
			names[path] = copies[node]
		}
		return names
	}
	return &FS{capacity: f.capacity, names: clone(f.names), durable: clone(f.durable), freed: f.freed}
}

// AfterPowerFailure is like AfterKill, but a random part of what is not durable
// is lost.
func (f *FS) AfterPowerFailure(r *rand.Rand) *FS {
	old, next := f.AfterKill(), New()
	next.capacity = old.capacity
	paths := slices.AppendSeq(slices.Collect(maps.Keys(old.names)), maps.Keys(old.durable))
	slices.Sort(paths) // folders come before their files
	for _, path := range slices.Compact(paths) {
		node := old.durable[path]
		if r.IntN(2) == 0 {
			node = old.names[path]
		}
		if node != nil && next.hasDir(filepath.Dir(path)) {
			content := node.torn(r, old.freed)
			next.names[path] = &inode{isDir: node.isDir, content: content, synced: content}
		}
	}
	next.durable = maps.Clone(next.names)
	return next
}

// torn returns what a power failure leaves of a file. Each block that was not
// synced has its new content, zeros, random bytes or those of an earlier file.
func (n *inode) torn(r *rand.Rand, freed []byte) []byte {
	safe := 0
	for safe < min(len(n.content), len(n.synced)) && n.content[safe] == n.synced[safe] {
		safe++
	}
	if r.IntN(8) == 0 {
		return n.synced
	}
	content := slices.Clone(n.content)
	if r.IntN(2) == 0 {
		content = content[:safe+r.IntN(len(content)-safe+1)]
	}
	for at, lost := safe, r.Float64(); at < len(content); at += blockSize - at%blockSize {
		block := content[at:min(len(content), at+blockSize-at%blockSize)]
		if r.Float64() > lost {
			continue
		}
		switch clear(block); r.IntN(3) {
		case 0:
			copy(block, freed[min(at, len(freed)):])
		case 1:
			for i := range block {
				block[i] = byte(r.Uint32())
			}
		}
	}
	return content
}

func isRoot(path string) bool { return filepath.Dir(path) == path }

func (f *FS) hasDir(path string) bool {
	return isRoot(path) || f.names[path] != nil && f.names[path].isDir
}

// do calls the hook, and then the operation with the lock held.
func (f *FS) do(op, name string, operation func() error) error {
	f.mu.Lock()
	before := f.before
	f.mu.Unlock()
	var err error
	if before != nil {
		err = before(op, name)
	}
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		err = operation()
	}
	if err == nil || err == io.EOF {
		return err
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

// find returns a file, and creates it if that is wanted.
func (f *FS) find(name string, create bool) (*inode, error) {
	if f.names[name] == nil && create && f.hasDir(filepath.Dir(name)) {
		f.names[name] = new(inode)
	}
	if f.names[name] == nil {
		return nil, fs.ErrNotExist
	}
	return f.names[name], nil
}

func (f *FS) Open(name string, flag int) (opened journal.File, err error) {
	err = f.do("open", name, func() error {
		node, err := f.find(name, flag&os.O_CREATE != 0)
		if err != nil {
			return err
		}
		if opened = (file{f, node, name}); flag&os.O_TRUNC != 0 {
			node.content = nil
		}
		return nil
	})
	return opened, err
}

func (f *FS) Rename(from, to string) error {
	return f.do("rename", from, func() error {
		node, err := f.find(from, false)
		if err != nil {
			return err
		}
		if old := f.names[to]; old != nil {
			f.freed = old.content
		}
		f.names[to] = node
		delete(f.names, from)
		return nil
	})
}

func (f *FS) Remove(name string) error {
	return f.do("remove", name, func() error {
		_, err := f.find(name, false)
		delete(f.names, name)
		return err
	})
}

func (f *FS) Mkdir(dir string) error {
	return f.do("mkdir", dir, func() error {
		if f.hasDir(dir) {
			return nil
		}
		node, err := f.find(dir, true)
		if err == nil {
			node.isDir = true
		}
		return err
	})
}

func (f *FS) SyncDir(dir string) error {
	return f.do("syncdir", dir, func() error {
		maps.DeleteFunc(f.durable, func(path string, _ *inode) bool { return filepath.Dir(path) == dir })
		for path, node := range f.names {
			if filepath.Dir(path) == dir {
				f.durable[path] = node
			}
		}
		return nil
	})
}

func (f *FS) Free(dir string) int64 {
	free := int64(math.MaxInt64)
	_ = f.do("statfs", dir, func() error { free = f.free(); return nil })
	return free
}

func (f *FS) free() int64 {
	free := f.capacity
	for _, node := range f.names {
		free -= int64(len(node.content))
	}
	return max(0, free)
}

func (f *FS) Lock(name string) (held journal.Lock, err error) {
	err = f.do("lock", name, func() error {
		node, err := f.find(name, true)
		if err != nil {
			return err
		}
		if node.locked {
			return journal.ErrInUse
		}
		node.locked, held = true, file{f, node, name}
		return nil
	})
	return held, err
}

// file implements journal.File and journal.Lock.
type file struct {
	fs   *FS
	node *inode
	name string
}

func (f file) Held() (held bool) {
	_ = f.fs.do("stat", f.name, func() error { held = f.fs.names[f.name] == f.node; return nil })
	return held
}

func (f file) Unlock() {
	_ = f.fs.do("unlock", f.name, func() error { return nil })
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.node.locked = false
}

func (f file) ReadAt(b []byte, offset int64) (n int, err error) {
	err = f.fs.do("read", f.name, func() error {
		if n = copy(b, f.node.content[min(int(offset), len(f.node.content)):]); n < len(b) {
			return io.EOF
		}
		return nil
	})
	return n, err
}

func (f file) WriteAt(b []byte, offset int64) (n int, err error) {
	started := false
	err = f.fs.do("write", f.name, func() error {
		started = true
		if n = f.write(b, offset); n < len(b) {
			return syscall.ENOSPC
		}
		return nil
	})
	if !started {
		f.fs.mu.Lock()
		defer f.fs.mu.Unlock()
		n = f.write(b[:len(b)/2], offset)
	}
	return n, err
}

// write appends as many bytes as there is room for.
func (f file) write(b []byte, offset int64) int {
	if offset != int64(len(f.node.content)) {
		panic("disktest: a write is not at the end of " + f.name)
	}
	b = b[:min(int64(len(b)), f.fs.free())]
	f.node.content = append(f.node.content, b...)
	f.fs.written += int64(len(b))
	return len(b)
}

func (f file) Size() (size int64, err error) {
	err = f.fs.do("stat", f.name, func() error { size = int64(len(f.node.content)); return nil })
	return size, err
}

func (f file) Truncate(size int64) error {
	return f.fs.do("truncate", f.name, func() error { f.node.content = f.node.content[:size:size]; return nil })
}

func (f file) Sync() error {
	return f.fs.do("sync", f.name, func() error { f.node.synced = slices.Clip(f.node.content); return nil })
}

func (f file) Close() error { return f.fs.do("close", f.name, func() error { return nil }) }
