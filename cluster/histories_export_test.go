package cluster

import (
	"time"

	"github.com/memberlist/memberlist/internal/cluster/journal"
)

// SetComputer gives a node that has not started a file system, and a clock that
// is wrong by a fixed time.
func SetComputer(n *Node, files journal.FS, clockAhead time.Duration) {
	n.disk.fs, n.clock.ahead = files, clockAhead
}
