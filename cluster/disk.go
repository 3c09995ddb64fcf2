package cluster

import (
	"fmt"
	"iter"
	"time"

	"github.com/memberlist/memberlist/internal/logging"
	"github.com/memberlist/memberlist/internal/shared/journal"
	"github.com/memberlist/memberlist/internal/shared/replica"
)

const (
	// saveDelay is how long a change may wait for further changes before it is
	// written to the disk.
	saveDelay = 250 * time.Millisecond
	// rewritePause is the time until the next attempt to replace the file after
	// an error, such as a full disk.
	rewritePause = 5 * time.Second
	// maxSavePause is the longest time between two writes while no data changes.
	// They record how long the cluster has been running; see package replica.
	maxSavePause = time.Minute
)

// disk stores the entries of all maps in Options.Dir.
type disk struct {
	journal   *journal.Journal
	err       error     // of the latest attempt to replace the file
	rewriteAt time.Time // when the file may be replaced again after an error
}

// openDisk restores the entries in Options.Dir, if it is set.
func (n *Node) openDisk() error {
	if n.opts.Dir == "" {
		return nil
	}
	var r replica.Restorer
	j, err := journal.Open(n.opts.Dir, r.Add)
	if err != nil {
		return fmt.Errorf("cluster: Options.Dir: %w", err)
	}
	n.disk = &disk{journal: j}
	n.updateStore(func(store *replica.Member, t replica.Time) { store.Restore(t, &r) })
	return nil
}

// closeDisk stores the latest changes and releases the folder. It returns an
// error if the changes could not be stored.
func (n *Node) closeDisk() error {
	if n.disk == nil {
		return nil
	}
	n.disk.rewriteAt = time.Time{} // this is the last attempt, so it must not wait
	n.save()
	_ = n.disk.journal.Close()
	n.disk = nil
	if err := n.SaveError(); err != nil {
		return fmt.Errorf("cluster: shared data could not be stored: %w", err)
	}
	return nil
}

// keepSaved stores all changes until the node stops.
func (n *Node) keepSaved() {
	for {
		pause := min(maxSavePause, n.opts.TombstoneTTL/16)
		if n.SaveError() != nil {
			pause = rewritePause
		}
		select {
		case <-n.unsaved:
			select {
			case <-time.After(saveDelay):
			case <-n.stopping.Done():
			}
		case <-time.After(pause):
		case <-n.stopping.Done():
			return
		}
		n.save()
	}
}

// save stores the changes since its last call. SaveError returns its error.
func (n *Node) save() {
	err := n.disk.save(n)
	if err != nil {
		n.drop("disk", "data not stored")
		n.log.Warn("disk", "shared data could not be stored", logging.Error(err))
	}
	n.saveErr.Store(&err)
}

// SaveError returns the error of the latest attempt to store data in
// Options.Dir, for example because the disk is full. It returns nil if the data
// is stored or Options.Dir is empty. After an error the node continues to work,
// and tries again every few seconds.
func (n *Node) SaveError() error {
	if err := n.saveErr.Load(); err != nil {
		return *err
	}
	return nil
}

// save appends the changes to the file. It replaces the file if that fails, or if
// the file has become too long.
func (d *disk) save(n *Node) error {
	if d.journal.CanAppend() {
		if err := d.journal.Append(n.unsavedRecords()...); err == nil && !d.journal.Grown() {
			return nil
		}
	} else {
		n.unsavedRecords() // are not needed, because Rewrite stores all entries
	}
	if time.Now().Before(d.rewriteAt) {
		return d.err
	}
	var all iter.Seq[[]byte]
	n.updateStore(func(store *replica.Member, t replica.Time) { all = store.All(t) })
	d.err = d.journal.Rewrite(all, func() [][]byte {
		if !n.hasUnsaved() {
			return nil
		}
		return n.unsavedRecords()
	})
	if d.err != nil {
		d.rewriteAt = time.Now().Add(rewritePause)
	}
	return d.err
}

// hasUnsaved reports whether entries have changed since the last call of
// unsavedRecords.
func (n *Node) hasUnsaved() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.store.HasUnsaved()
}

// unsavedRecords returns the changes since its last call.
func (n *Node) unsavedRecords() (records [][]byte) {
	n.updateStore(func(store *replica.Member, t replica.Time) { records = store.Unsaved(t) })
	return records
}
