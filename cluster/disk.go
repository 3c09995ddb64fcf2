package cluster

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/diagnose"
	"github.com/memberlist/memberlist/internal/logging"
	"github.com/memberlist/memberlist/internal/shared/journal"
	"github.com/memberlist/memberlist/internal/shared/replica"
)

const (
	// saveDelay is how long a change may wait for further changes before it is
	// written to the disk.
	saveDelay = 250 * time.Millisecond
	// saveRetry is the time until the next attempt after an error.
	saveRetry = time.Second
	// maxSavePause is the longest time between two writes while no data changes.
	// They record how long the cluster has been running; see package replica.
	maxSavePause = time.Minute
	// hangTimeout is how long a write may take before it counts as failed.
	hangTimeout = 10 * time.Second
)

// disk stores the entries of all maps in Options.Dir. One goroutine makes all
// writes. It may block for ever, so nothing waits for it after hangTimeout.
type disk struct {
	node *Node
	fs   journal.FS

	urgent  chan struct{} // holds a token if the next write must not wait
	opened  chan struct{} // closed when the goroutine has started
	closing chan struct{} // closed by closeDisk
	closed  chan struct{} // closed when the goroutine has ended

	mu       sync.Mutex
	err      error             // see SaveError
	files    map[string]string // see replace
	next     *save             // the next write
	watchdog *time.Timer       // nil unless the goroutine is writing
	hung     chan struct{}     // closed while a write takes longer than hangTimeout
}

// save is an attempt to store all changes.
type save struct {
	done chan struct{}
	err  error // valid when done is closed
}

func (d *disk) init(n *Node) {
	d.node, d.fs = n, journal.System{}
	d.urgent, d.files = make(chan struct{}, 1), make(map[string]string)
	d.opened, d.closing, d.closed = make(chan struct{}), make(chan struct{}), make(chan struct{})
	d.next, d.hung = &save{done: make(chan struct{})}, make(chan struct{})
}

// openDisk restores the entries in Options.Dir, if it is set, and begins to
// store changes.
func (n *Node) openDisk(ctx context.Context) error {
	if n.opts.Dir == "" {
		return nil
	}
	var r replica.Restorer
	folder, err := n.disk.open(ctx, r.Add)
	if err != nil {
		return fmt.Errorf("cluster: Options.Dir: %w", err)
	}
	for _, name := range folder.Names() {
		r.Name(name)
	}
	n.updateStore(func(store *replica.Member, t replica.Time) { err = store.Restore(t, &r) })
	if err != nil {
		folder.Unlock()
		return publicError(err)
	}
	close(n.disk.opened)
	go n.disk.run(folder)
	return nil
}

// unsavedChanges returns the changes since its last call.
func (n *Node) unsavedChanges() (c journal.Changes) {
	n.updateStore(func(store *replica.Member, t replica.Time) { c = journal.Changes(store.Unsaved(t)) })
	return c
}

// open opens the folder. It does not wait for a disk that hangs when ctx is done
// or the node is closed.
func (d *disk) open(ctx context.Context, read func(record []byte) error) (*journal.Folder, error) {
	type result struct {
		folder *journal.Folder
		err    error
	}
	results, abandoned := make(chan result), make(chan struct{})
	defer close(abandoned)
	go func() {
		folder, err := journal.Open(journal.Options{
			FS: d.fs, Dir: d.node.opts.Dir, Source: d, MaxAge: d.tombstoneTTL() / 2, Kept: d.logCopy,
		}, read)
		select {
		case results <- result{folder, err}:
		case <-abandoned:
			if err == nil {
				folder.Unlock()
			}
		}
	}()
	select {
	case r := <-results:
		return r.folder, r.err
	case <-ctx.Done():
		return nil, fmt.Errorf("%s has not been read yet: %w", d.node.opts.Dir, ctx.Err())
	case <-d.node.closing.Done():
		return nil, memberlist.ErrShutdown
	}
}

func (d *disk) tombstoneTTL() time.Duration { return max(d.node.opts.TombstoneTTL, time.Minute) }

func (d *disk) logCopy(path string) {
	d.node.log.Event(slog.LevelWarn, "stored data is removed, and a copy is kept", slog.String("file", path))
}

// HasUnsaved implements journal.Source. Its call shows that a write continues.
func (d *disk) HasUnsaved() bool {
	d.mu.Lock()
	if d.watchdog != nil {
		d.watchdog.Reset(hangTimeout)
	}
	d.mu.Unlock()
	d.node.mu.Lock()
	defer d.node.mu.Unlock()
	return d.node.store.HasUnsaved()
}

// Unsaved implements journal.Source.
func (d *disk) Unsaved() journal.Changes { return d.node.unsavedChanges() }

// All implements journal.Source.
func (d *disk) All() (all iter.Seq[[]byte]) {
	d.node.updateStore(func(store *replica.Member, t replica.Time) { all = store.All(t) })
	return all
}

// run stores changes until closeDisk is called.
func (d *disk) run(folder *journal.Folder) {
	defer close(d.closed)
	for err := error(nil); d.wait(err, folder.CompactAt()); {
		d.writeFiles(folder)
		if err = d.save(folder.Save); err == nil {
			err = d.compact(folder)
		}
	}
	d.writeFiles(folder)
	_ = d.save(folder.Close)
}

// replace sets the content of a small file in the folder. It does not wait.
func (d *disk) replace(name, content string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.files[name] = content
	signal(d.urgent)
}

// writeFiles writes the files of replace. After an error, the next call tries
// again.
func (d *disk) writeFiles(folder *journal.Folder) {
	d.mu.Lock()
	files := maps.Clone(d.files)
	d.mu.Unlock()
	for name, content := range files {
		if err := d.watch(func() error { return folder.WriteFile(name, []byte(content)) }); err != nil {
			d.node.log.Warn("file", "a file could not be stored", logging.Error(err))
			continue
		}
		d.mu.Lock()
		if d.files[name] == content {
			delete(d.files, name)
		}
		d.mu.Unlock()
	}
}

// wait waits until the next write is due. err is the error of the previous one.
// It returns false after closeDisk.
func (d *disk) wait(err error, compactAt time.Time) bool {
	changed, pause := d.node.unsaved, min(maxSavePause, d.tombstoneTTL()/16, time.Until(compactAt))
	if err != nil {
		changed, pause = nil, saveRetry
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for {
		select {
		case <-changed:
			changed = nil
			timer.Reset(saveDelay)
		case <-timer.C:
			return true
		case <-d.urgent:
			return true
		case <-d.closing:
			return false
		}
	}
}

// save calls write, which stores all changes, and reports its result.
func (d *disk) save(write func() error) error {
	d.mu.Lock()
	s := d.next
	d.next = &save{done: make(chan struct{})}
	drain(d.node.unsaved)
	d.mu.Unlock()
	s.err = d.watch(write)
	d.mu.Lock()
	d.report(s.err)
	d.mu.Unlock()
	close(s.done)
	if s.err != nil {
		d.node.drop("disk", "data not stored")
		d.node.log.Warn("disk", "shared data could not be stored", logging.Error(s.err))
	}
	return s.err
}

// compact shortens the file if that is due. It returns an error only if changes
// cannot be stored.
func (d *disk) compact(folder *journal.Folder) error {
	err := d.watch(folder.Compact)
	if err != nil {
		d.node.log.Warn("compact", "the file of the shared data keeps growing: it could not be rewritten", logging.Error(err))
	}
	if err != nil || d.node.SaveError() != nil { // Compact has taken changes, or it has hung
		return d.save(folder.Save)
	}
	return nil
}

// watch calls write, and reports an error if it hangs.
func (d *disk) watch(write func() error) error {
	d.mu.Lock()
	var watchdog *time.Timer
	watchdog = time.AfterFunc(hangTimeout, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.watchdog == watchdog && !isClosed(d.hung) {
			d.report(d.hangError())
			close(d.hung)
		}
	})
	d.watchdog = watchdog
	d.mu.Unlock()

	err := write()

	d.mu.Lock()
	defer d.mu.Unlock()
	watchdog.Stop()
	if d.watchdog = nil; isClosed(d.hung) {
		d.hung = make(chan struct{})
	}
	return err
}

func (d *disk) hangError() error {
	return fmt.Errorf("%s: the disk has not completed a write within %v", d.node.opts.Dir, hangTimeout)
}

// drain removes the token of signal from a channel, if it has one.
func drain(c <-chan struct{}) {
	select {
	case <-c:
	default:
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// report sets the result of SaveError, and the problem of the node. d.mu is held.
func (d *disk) report(err error) {
	d.err = err
	full := journal.IsFull(err)
	for code, present := range map[diagnose.Code]bool{diagnose.DiskFull: full, diagnose.DiskFailing: err != nil && !full} {
		if present {
			d.node.problems.Set(code, "", fmt.Sprintf("Changes of shared data are not stored: %v.", err))
		} else {
			d.node.problems.Clear(code, "")
		}
	}
}

// SaveError returns the error of the latest attempt to store data in
// Options.Dir, for example because the disk is full, or because a write has not
// ended after 10 seconds. It returns nil if that attempt has succeeded or
// Options.Dir is empty. After an error the node continues to work, and tries
// again every second.
func (n *Node) SaveError() error {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	return n.disk.err
}

// syncDisk returns when all earlier changes are durable, or with the reason why
// they are not. Before Start, it waits for Start.
func (n *Node) syncDisk(ctx context.Context) error {
	d := &n.disk
	if n.opts.Dir == "" {
		return nil
	}
	select {
	case <-d.opened:
	case <-n.closing.Done():
		if !isClosed(d.opened) {
			return memberlist.ErrShutdown
		}
	case <-ctx.Done():
		return ctx.Err()
	}
	d.mu.Lock()
	s, hung := d.next, d.hung
	d.mu.Unlock()
	signal(d.urgent)
	select {
	case <-s.done:
		return notStored(s.err)
	case <-hung:
		return notStored(d.hangError())
	case <-d.closed:
		return notStored(n.SaveError())
	case <-ctx.Done():
		return ctx.Err()
	}
}

// closeDisk stores the latest changes and releases the folder. It returns an
// error if the changes could not be stored. If the disk hangs, the folder stays
// locked until the write has ended.
func (n *Node) closeDisk() error {
	d := &n.disk
	if n.opts.Dir == "" || !isClosed(d.opened) {
		return nil
	}
	close(d.closing)
	d.mu.Lock()
	hung := d.hung
	d.mu.Unlock()
	select {
	case <-d.closed:
		return notStored(n.SaveError())
	case <-hung:
		return notStored(d.hangError())
	}
}

func notStored(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("cluster: shared data could not be stored: %w", err)
}
