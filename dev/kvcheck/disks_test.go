package kvcheck

// This file has the faults of disks. A power failure shows what they have really stored.

import (
	"context"
	"math"
	"syscall"
)

// sicken makes a host's disk full, failing or hanging until the result is called.
func (w *world) sicken(h *host) (repair func()) {
	sickness, end := context.WithCancel(context.Background())
	switch w.r.IntN(3) {
	case 0:
		w.logf("the disk of %s is full", h.name)
		h.files.SetCapacity(0)
	case 1:
		failing := []string{"open", "write", "sync"}[w.r.IntN(3)]
		w.logf("the disk of %s fails to %s", h.name, failing)
		h.files.Before(func(op, _ string) error {
			if op == failing && sickness.Err() == nil {
				return syscall.EIO
			}
			return nil
		})
	default:
		w.logf("the disk of %s hangs", h.name)
		h.files.Before(func(string, string) error { <-sickness.Done(); return nil })
	}
	return func() {
		w.logf("repair the disk of %s", h.name)
		h.files.SetCapacity(math.MaxInt64)
		end()
	}
}

// sickenOneDisk often lasts until the voter has given up its shards. Then the disk
// recovers, and the voter takes them back. Or the power fails, and the voter is needed
// with the data from before.
func (w *world) sickenOneDisk() {
	order := w.shuffled(w.hosts[:len(voters)])
	sick, late := order[0], order[1]
	w.busy()
	repair := w.sicken(sick)
	w.sleep(0.1, 18)
	if w.flip() {
		repair()
		w.sleep(8, 11)
		return
	}
	w.writeAll(sick)
	w.sleep(0.005, 0.5)
	w.powerOffAll()
	repair()
	w.startAllBefore(late)
}

// sickenTwoDisks leaves one voter that can store changes, so none may be confirmed. After a
// power failure, the other two serve without it.
func (w *world) sickenTwoDisks() {
	order := w.shuffled(w.hosts[:len(voters)])
	first, second, sound := order[0], order[1], order[2]
	w.busy()
	repairFirst := w.sicken(first)
	w.sleep(0, 1)
	repairSecond := w.sicken(second)
	w.sleep(0, 1)
	w.writeAll(w.pick())
	w.sleep(0.5, 3)
	w.powerOffAll()
	repairFirst()
	repairSecond()
	w.startAllBefore(sound)
}
