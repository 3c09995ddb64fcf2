package rollouts

import (
	"context"
	"strconv"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
)

const mapName = "data"

// mapReplica is a map of package cluster, with a key for each write.
type mapReplica struct {
	environment
	node *cluster.Node
	data *cluster.Map[[]byte]
}

func newMapReplica(env environment) *mapReplica {
	m := &mapReplica{environment: env}
	m.conf.Merge = m
	m.node = cluster.New(m.conf, cluster.Options{Seeds: m.seeds, Created: m.created})
	m.data = cluster.OpenMap[[]byte](m.node, mapName)
	return m
}

func (m *mapReplica) start(ctx context.Context) error { return m.node.Start(ctx) }

func (m *mapReplica) stop(graceful bool) {
	if graceful {
		_ = m.node.Close() // a program exits in any case
		return
	}
	_ = m.node.Memberlist().Shutdown()
	go m.node.Close() // reaches nobody, and ends the goroutines
}

func (m *mapReplica) write(n int) error {
	var value []byte
	if n == bulk {
		value = make([]byte, m.bytes)
	}
	return m.data.Put(strconv.Itoa(n), value)
}

func (m *mapReplica) writes() (set writeSet) {
	for key := range m.data.All() {
		n, err := strconv.Atoi(key)
		must(err)
		set.add(n)
	}
	return set
}

func (m *mapReplica) NotifyMerge([]*memberlist.Node) error {
	m.answersJoin()
	return nil
}
