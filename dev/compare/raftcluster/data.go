package raftcluster

// This file has the servers' data, and the client that writes it.

import (
	"context"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// firstKeys exceeds trailingLogs, so each new server needs a snapshot.
	firstKeys, trailingLogs = 300, 100
	// installTime is how long a server takes to install the leader's snapshot.
	installTime = 5 * time.Second
	// writeInterval is the client's pause between two writes.
	writeInterval = 200 * time.Millisecond
)

// A disk outlasts the crash of its server.
type disk struct {
	log       *raft.InmemStore
	snapshots *raft.InmemSnapshotStore
}

// A store is a raft.FSM that holds keys.
type store struct {
	hasStarted atomic.Bool // further snapshots come from the leader, and not from the disk

	mu   sync.Mutex
	keys []string
}

func (s *store) list() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.keys)
}

func (s *store) Apply(entry *raft.Log) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys = append(s.keys, string(entry.Data))
	return nil
}

func (s *store) Snapshot() (raft.FSMSnapshot, error) { return snapshot(s.list()), nil }

func (s *store) Restore(source io.ReadCloser) error {
	if s.hasStarted.Load() {
		time.Sleep(installTime)
	}
	text, err := io.ReadAll(source)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys = strings.Fields(string(text))
	return err
}

type snapshot []string

func (snapshot) Release() {}

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	_, err := io.WriteString(sink, strings.Join(s, " "))
	return err
}

// A client writes new keys to the leader.
type client struct {
	cluster      *Cluster
	stop         func()
	acknowledged []string
}

// startClient fills the cluster, and then keeps writing until client.stop.
func (c *Cluster) startClient() *client {
	cl := &client{cluster: c}
	for n := range firstKeys {
		cl.write(n)
	}
	for _, name := range c.Running() {
		if err := c.server(name).Raft.Snapshot().Error(); err != nil {
			c.t.Fatalf("snapshot of %s: %v", name, err)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var writer sync.WaitGroup
	writer.Go(func() {
		for n := firstKeys; ctx.Err() == nil; n++ {
			cl.write(n)
			time.Sleep(writeInterval)
		}
	})
	cl.stop = func() {
		cancel()
		writer.Wait()
	}
	return cl
}

// write offers a key to each server, until one acknowledges it.
func (cl *client) write(n int) {
	key := strconv.Itoa(n)
	for _, name := range cl.cluster.Running() {
		if s := cl.cluster.server(name); s != nil && s.Raft.Apply([]byte(key), time.Second).Error() == nil {
			cl.acknowledged = append(cl.acknowledged, key)
			return
		}
	}
}

// verify stops the client, and checks that a leader has each acknowledged key.
func (cl *client) verify() {
	cl.stop()
	c := cl.cluster
	for _, name := range c.leaders() {
		if len(cl.acknowledged) <= firstKeys {
			c.t.Errorf("the client has made only %d writes", len(cl.acknowledged))
		}
		keys := c.server(name).store.list()
		lost := slices.DeleteFunc(slices.Clone(cl.acknowledged), func(key string) bool { return slices.Contains(keys, key) })
		if len(lost) > 0 {
			c.t.Errorf("%s lacks %d of %d acknowledged writes", name, len(lost), len(cl.acknowledged))
		}
	}
}
