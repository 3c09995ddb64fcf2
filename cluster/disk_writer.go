package cluster

// This file has the goroutine that writes to Options.Dir. It decides when changes
// are stored, and reports errors. Package journal decides how.

import (
	"fmt"
	"iter"
	"maps"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/journal"
	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/util/logging"
	"github.com/memberlist/memberlist/internal/util/text"
)

const (
	// saveDelay is how long a change may wait for further changes before it is
	// written to the disk. It leaves time for the write within the second that
	// Options.Dir promises.
	saveDelay = 250 * time.Millisecond
	// saveRetry is the time until the next attempt after an error. Changes are
	// at risk until then, but a failing disk must not cause a busy loop.
	saveRetry = time.Second
	// maxSavePause is the longest time between two writes while no data
	// changes. They record how long the cluster has been running, which shows
	// after a restart whether the data is older than TombstoneTTL. So the pause
	// is small against that, and an idle node rarely writes.
	maxSavePause = time.Minute
	// hangTimeout is how long a write may take before it counts as failed. It
	// is generous against a busy disk, on which a sync can take seconds.
	hangTimeout = 10 * time.Second
)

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
func (d *disk) Unsaved() (c journal.Changes) {
	d.node.updateStore(func(store *replica.Member, t replica.Time) { c = journal.Changes(store.Unsaved(t)) })
	return c
}

// All implements journal.Source. Each rewrite of the file begins with it.
func (d *disk) All() (all iter.Seq[[]byte]) {
	d.mu.Lock()
	d.latest = nil // a compaction takes changes outside of save
	d.mu.Unlock()
	d.node.updateStore(func(store *replica.Member, t replica.Time) { all = store.All(t) })
	return all
}

// AllNames implements journal.Source.
func (d *disk) AllNames() []string {
	d.node.mu.RLock()
	defer d.node.mu.RUnlock()
	return d.node.store.AllNames()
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
	idlePause := min(maxSavePause, d.tombstoneTTL()/16) // small also against a short TombstoneTTL
	changed, pause := d.node.unsaved, min(idlePause, time.Until(compactAt))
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
	s.next = &save{done: make(chan struct{})}
	d.latest, d.next = s, s.next
	drain(d.node.unsaved)
	if len(d.files) == 0 {
		drain(d.urgent) // whoever has asked for a write so far gets this one
	}
	d.mu.Unlock()
	s.err = d.watch(write)
	d.mu.Lock()
	d.report(s.err)
	answers := s.answers
	s.answers = nil
	if s.err != nil {
		d.latest = nil
		s.next.takeOver(answers)
	} else {
		d.saves++
	}
	close(s.done)
	d.mu.Unlock()
	if s.err == nil {
		d.node.sendMessages(answers)
	} else {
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
	d.watchdog = nil
	if isClosed(d.hung) {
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
			d.node.problems.Set(code, "", text.Sentence("Changes of shared data are not stored: "+err.Error()))
		} else {
			d.node.problems.Clear(code, "")
		}
	}
}
