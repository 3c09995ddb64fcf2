package cluster

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/journal"
	"github.com/memberlist/memberlist/internal/core/join"
	"github.com/memberlist/memberlist/internal/util/logging"
)

const (
	// membersFile is the file in Options.Dir with the addresses for
	// Options.Rejoin, one in each line.
	membersFile = "members"
	// maxStoredMembers limits the addresses that a node tries after a restart.
	// One that answers is enough, and each that is gone costs an attempt.
	maxStoredMembers = 64
	// storeMembersPause is the shortest time between two writes of membersFile.
	// Many members that join at once then cause few writes.
	storeMembersPause = time.Second
)

// seeds adds the stored addresses of Options.Rejoin to those of Options.Seeds.
type seeds struct {
	node   *Node
	source func(context.Context) ([]string, error) // the application's; may be nil
	stored []string                                // in membersFile at the start
	found  atomic.Bool                             // the node has known another member
}

// init replaces Options.Seeds of a node by s.get.
func (s *seeds) init(n *Node) {
	s.node, s.source = n, n.opts.Seeds
	if s.source != nil || n.opts.Rejoin {
		n.opts.Seeds = s.get
	}
}

// pollSeeds keeps the node joined to Options.Seeds until it stops.
func (n *Node) pollSeeds() {
	if n.disk.hasStarted {
		n.joiner().HasRun()
	}
	polling := n.joiner().Poll(n.stopping, n.opts.Seeds)
	n.tasks.Go(func() {
		<-n.stopping.Done()
		polling.Stop()
	})
}

// get returns the addresses to join. The stored ones are included only until the
// node has found its cluster, because other nodes may get them later.
func (s *seeds) get(ctx context.Context) (addresses []string, err error) {
	if s.source != nil {
		addresses, err = s.source(ctx)
	}
	if len(s.stored) == 0 || s.found.Load() || s.node.Memberlist().NumMembers() > 1 {
		return addresses, err
	}
	if err != nil {
		s.node.log.Warn("source of seeds", "no seeds: the node tries the stored members", logging.Error(err))
		join.ReportGap(ctx, err)
	}
	return slices.Concat(addresses, s.stored), nil
}

// load reads the valid addresses in membersFile. It is called before get.
func (s *seeds) load(folder *journal.Folder) {
	content, err := folder.ReadFile(membersFile)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	addresses, invalid := join.Check(strings.Split(string(content), "\n"))
	if err := errors.Join(err, addressErrors(invalid)); err != nil {
		s.node.log.Warn("stored members", "stored members cannot be read", logging.Error(err))
	}
	s.stored = addresses[:min(len(addresses), maxStoredMembers)]
}

// keepStored writes membersFile when members change, until the node is closed.
// Members that are gone stay in it while there is room: if all stop one by one,
// any of them may start first.
func (s *seeds) keepStored() {
	n, stored := s.node, s.stored
	for v := range n.views(n.closing) {
		current := s.addressesOf(v)
		if len(current) > 0 {
			s.found.Store(true)
		}
		if next := mergeAddresses(current, stored, n.rand); !slices.Equal(next, stored) {
			stored = next
			n.disk.replace(membersFile, strings.Join(stored, "\n")+"\n")
			select {
			case <-time.After(storeMembersPause):
			case <-n.closing.Done():
			}
		}
	}
}

// addressesOf returns the addresses of the other members, except visitors.
func (s *seeds) addressesOf(v *view) (addresses []string) {
	for _, m := range v.members {
		switch {
		case m.Name == s.node.conf.Name || m.Status == Visiting:
		case s.node.conf.RequireNodeNames:
			addresses = append(addresses, m.Name+"/"+m.Addr.String())
		default:
			addresses = append(addresses, m.Addr.String())
		}
	}
	return addresses
}

// mergeAddresses returns up to maxStoredMembers addresses, sorted. It prefers
// current ones that are stored already, so that the file rarely changes, then
// other current ones, selected at random.
func mergeAddresses(current, stored []string, random *rand.Rand) []string {
	var kept, added, gone []string
	for _, a := range current {
		if slices.Contains(stored, a) {
			kept = append(kept, a)
		} else {
			added = append(added, a)
		}
	}
	for _, a := range stored {
		if !slices.Contains(kept, a) {
			gone = append(gone, a)
		}
	}
	random.Shuffle(len(added), func(i, j int) { added[i], added[j] = added[j], added[i] })
	all := slices.Concat(kept, added, gone)
	return slices.Sorted(slices.Values(all[:min(len(all), maxStoredMembers)]))
}

// addressErrors joins the public forms of errors. It returns nil if there are
// none.
func addressErrors(invalid []*join.AddressError) error {
	errs := make([]error, len(invalid))
	for i, err := range invalid {
		errs[i] = (*memberlist.AddressError)(err)
	}
	return errors.Join(errs...)
}
