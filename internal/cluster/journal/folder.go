package journal

import (
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Source has the records that a Folder stores. A later record replaces what
// earlier ones say about the same thing. No record is empty.
type Source interface {
	// HasUnsaved reports whether data has changed since the last call of
	// Unsaved. It is called after each MiB of a new file.
	HasUnsaved() bool
	// Unsaved returns the changes since its last call.
	Unsaved() Changes
	// All returns records with all data at the time of the call. They are
	// not changed afterwards.
	All() iter.Seq[[]byte]
	// AllNames returns those of the names in all Changes that are still needed.
	AllNames() []string
}

// Changes is what a Folder must store.
type Changes struct {
	Records   [][]byte
	Names     []string // of maps, which records identify only by a hash
	Discarded [][]byte // records of what Records remove without the user's request; they get a file of their own
	Erased    bool     // Records remove something that should not stay on the disk
	// Incomplete is true if Records lack changes, so the file must be
	// rewritten.
	Incomplete bool
	// NeedsFloors is true while the folder must have FloorsVersion.
	NeedsFloors bool
}

// Options are the settings of a Folder. All are required.
type Options struct {
	FS     FS
	Dir    string
	Source Source
	MaxAge time.Duration     // the file is rewritten at least this often
	Kept   func(path string) // is called for each copy of something that is removed
}

// Folder keeps the files in a folder up to date with a Source. It is not safe
// for concurrent use.
type Folder struct {
	source Source
	dir    dir
	lock   Lock // nil while it could not be taken again
	data   recordFile
	names  nameFile

	pending  Changes // taken from source, but not stored yet
	schedule schedule
}

// Open opens a folder, and creates it if necessary. It calls read for each
// record, and changes no file. Until Close, no other process can open the
// folder.
func Open(o Options, read func(record []byte) error) (*Folder, error) {
	path, err := filepath.Abs(o.Dir) // the working directory may change
	if err != nil {
		return nil, err
	}
	d := dir{fs: o.FS, path: path, kept: o.Kept}
	if !d.has("lock") {
		if err := makeDir(o.FS, path); err != nil {
			return nil, err
		}
	}
	f := &Folder{source: o.Source, dir: d, data: recordFile{dir: d, name: "data", newest: Version}, names: newNameFile(d)}
	if err := f.holdLock(); err != nil {
		return nil, err
	}
	err = f.data.load(read)
	if err == nil {
		err = f.names.load(f.data.complete)
	}
	if err != nil {
		f.Unlock()
		return nil, err
	}
	f.schedule = newSchedule(time.Now(), o.MaxAge, f.data.size)
	return f, nil
}

// Names returns the stored names, in the order in which they were stored.
func (f *Folder) Names() []string { return f.names.all }

// NeedsFloors returns the stored Changes.NeedsFloors.
func (f *Folder) NeedsFloors() bool { return f.names.file.version == FloorsVersion }

// holdLock locks the folder, unless it is locked. It is another folder than
// before if it was created again, or if a volume was mounted over it.
func (f *Folder) holdLock() error {
	if f.lock != nil && f.lock.Held() {
		return nil
	}
	f.Unlock()
	lock, err := f.dir.fs.Lock(f.dir.join("lock"))
	if err != nil {
		return fmt.Errorf("%s: %w", f.dir.path, err)
	}
	f.lock = lock
	return nil
}

// Save stores the changes of the source. If it returns nil, all that were made
// before the call survive a power failure. After an error, call it again later.
func (f *Folder) Save() error {
	if err := f.holdLock(); err != nil {
		return err
	}
	err := f.appendChanges()
	if err == nil {
		return nil
	}
	if f.schedule.mayRepair(time.Now()) && f.rewrite() == nil {
		return nil
	}
	if errors.Is(err, errIncomplete) {
		return f.schedule.err
	}
	return err
}

// appendChanges appends the changes of the source to the file. While earlier
// ones cannot be stored, it leaves them in the source, which has only the
// latest of each key.
func (f *Folder) appendChanges() error {
	if len(f.pending.Records) > 0 {
		if err := f.appendPending(); err != nil {
			return err
		}
	}
	f.takeChanges()
	return f.appendPending()
}

// takeChanges adds the changes of the source to f.pending, and returns them.
func (f *Folder) takeChanges() Changes {
	if f.source.HasUnsaved() {
		f.schedule.changed(time.Now())
	}
	c := f.source.Unsaved()
	if c.Erased {
		f.schedule.erase(time.Now(), f.data.size)
	}
	f.names.add(c.Names)
	f.names.needsFloors = c.NeedsFloors
	f.pending.Records = append(f.pending.Records, c.Records...)
	f.pending.Discarded = append(f.pending.Discarded, c.Discarded...)
	f.data.complete = f.data.complete && !c.Incomplete
	return c
}

// appendPending stores f.pending.
func (f *Folder) appendPending() error {
	err := f.savePrerequisites()
	if err == nil {
		err = f.data.append(f.pending.Records)
	}
	if err == nil || !f.data.complete {
		f.pending.Records = nil
	}
	return err
}

// savePrerequisites stores what must be durable before the pending records: the
// copy of what they discard, and the names of their maps.
func (f *Folder) savePrerequisites() error {
	if len(f.pending.Discarded) > 0 {
		content := appendFrames(appendFrames(header(Version), f.pending.Discarded...), nil)
		if err := f.dir.keepCopy("discarded", inMemory(content)); err != nil {
			return err
		}
		f.pending.Discarded = nil
	}
	return f.names.save()
}

// WriteFile creates or replaces another file in the folder. After an error or a
// power failure, it has the previous or the new content.
func (f *Folder) WriteFile(name string, content []byte) error {
	if err := f.holdLock(); err != nil {
		return err
	}
	if err := f.dir.copy(name, inMemory(content)); err != nil {
		return err
	}
	return f.dir.fs.SyncDir(f.dir.path)
}

// maxSmallFile is more than any file of WriteFile needs. A longer one was
// written by another program.
const maxSmallFile = 1 << 20

// ReadFile returns the content of a file of WriteFile.
func (f *Folder) ReadFile(name string) ([]byte, error) {
	file, err := f.dir.fs.Open(f.dir.join(name), os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := readUpTo(file, maxSmallFile+1)
	if len(content) > maxSmallFile {
		return nil, fmt.Errorf("%s is longer than the maximum of %d bytes", f.dir.join(name), maxSmallFile)
	}
	return content, err
}

// CompactAt returns when Compact should be called at the latest.
func (f *Folder) CompactAt() time.Time { return f.schedule.compactAt() }

// Compact rewrites the file if it is too long or too old. Call it
// after Save has succeeded. An error loses nothing: Save continues to append.
func (f *Folder) Compact() error {
	if isLong(f.data.base.size, f.data.size, f.dir.fs.Free(f.dir.path)) {
		f.schedule.planBy(time.Now())
	}
	if time.Now().Before(f.CompactAt()) {
		return nil
	}
	return f.rewrite()
}

// rewrite replaces the file by one with only the current records.
func (f *Folder) rewrite() error {
	size := fileSize(f.source.All())
	err := f.names.detectLoss()
	if err == nil {
		err = f.data.rewrite(Version, size, f.allRecords, f.laterRecords(max(size/2, minLaterLimit)))
	}
	if err == nil {
		f.pending.Records = nil
		f.schedule.succeeded(time.Now())
		_ = f.names.prune() // surplus names only take room
		return nil
	}
	// Once a new file needs less room than the pending records, only a rewrite
	// shall store them. That bounds their memory.
	if fileSize(slices.Values(f.pending.Records)) > size+minGrowth {
		f.pending.Records = nil
		f.data.complete = false
	}
	f.schedule.failed(time.Now(), err)
	return err
}

// allRecords yields the records of a new file. It takes the changes that they
// contain, so that laterRecords does not return these again.
func (f *Folder) allRecords(yield func([]byte) bool) {
	if f.source.HasUnsaved() {
		f.takeChanges()
	}
	f.schedule.begin()
	f.names.mark(f.source.AllNames())
	f.source.All()(yield)
}

// minLaterLimit is the least limit for laterRecords in bytes. It is enough for
// several records of the largest size, even if the file is small.
const minLaterLimit = 16 << 20

// laterRecords returns a function that takes the changes that are made while a
// new file is written. They stay in memory until its end, so after limit bytes
// the disk counts as too slow, and further changes wait in the source.
func (f *Folder) laterRecords(limit int64) func() ([][]byte, error) {
	return func() ([][]byte, error) {
		if !f.source.HasUnsaved() || limit <= 0 {
			return nil, f.saveMeanwhile()
		}
		c := f.takeChanges()
		if c.Incomplete {
			return nil, errIncomplete
		}
		limit -= framesSize(slices.Values(c.Records))
		return c.Records, f.saveMeanwhile()
	}
}

// saveMeanwhile appends f.pending to the previous file, so that changes need
// not wait for the new one.
func (f *Folder) saveMeanwhile() error {
	err := f.savePrerequisites()
	if err == nil && len(f.pending.Records) > 0 {
		_ = f.appendPending() // the new file will have them
	}
	return err
}

// Close calls Save and returns its error. It removes erased data from the file
// if possible, and releases the folder.
func (f *Folder) Close() error {
	f.schedule.endPause()
	err := f.Save()
	if err == nil && f.schedule.erased {
		_ = f.rewrite()
	}
	if err == nil && f.data.size > f.data.base.size {
		_ = f.data.append(nil) // with this mark, damage to the last write is noticed
	}
	f.Unlock()
	return err
}

// Unlock releases the folder without storing anything.
func (f *Folder) Unlock() {
	if f.lock != nil {
		f.lock.Unlock()
		f.lock = nil
	}
}
