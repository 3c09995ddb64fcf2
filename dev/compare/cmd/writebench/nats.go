package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// startTimeout is ample for the servers to elect their leaders.
const startTimeout = time.Minute

// natsStore is a bucket with three replicas. Each embedded server has one client,
// which reaches it without a socket.
type natsStore struct {
	dir       string // for the servers' metadata, and perhaps the data
	storage   jetstream.StorageType
	revisions []uint64 // by key
	servers   []*server.Server
	clients   []*nats.Conn
	buckets   []jetstream.KeyValue
}

// start starts the servers. They keep the data in memory if dir is empty. Otherwise they
// flush each write to the disk, as package cluster does.
func (s *natsStore) start(ctx context.Context, keys int, dir string) (err error) {
	s.revisions, s.storage = make([]uint64, keys), jetstream.FileStorage
	if dir == "" {
		s.storage = jetstream.MemoryStorage
	}
	if s.dir, err = os.MkdirTemp(dir, "writebench"); err != nil {
		return err
	}
	ports, err := freePorts(members)
	if err != nil {
		return err
	}
	for _, port := range ports {
		if err := s.startServer(port, ports); err != nil {
			return err
		}
	}
	for _, srv := range s.servers {
		if err := s.connect(ctx, srv); err != nil {
			return err
		}
	}
	return nil
}

// freePorts returns unused ports, since a server needs its routes in advance.
func freePorts(n int) (ports []int, err error) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports, nil
}

func (s *natsStore) startServer(port int, all []int) error {
	name := fmt.Sprint("s", port)
	opts := &server.Options{
		ServerName: name, Host: "127.0.0.1", Port: server.RANDOM_PORT, NoLog: true, NoSigs: true,
		JetStream: true, StoreDir: filepath.Join(s.dir, name), SyncAlways: s.storage == jetstream.FileStorage,
		Cluster: server.ClusterOpts{Name: "writebench", Host: "127.0.0.1", Port: port},
	}
	for _, other := range all {
		opts.Routes = append(opts.Routes, &url.URL{Scheme: "nats", Host: fmt.Sprint("127.0.0.1:", other)})
	}
	srv, err := server.NewServer(opts)
	if err != nil {
		return err
	}
	srv.Start()
	s.servers = append(s.servers, srv)
	return nil
}

// connect opens the bucket through a server. That fails until there is a leader.
func (s *natsStore) connect(ctx context.Context, srv *server.Server) error {
	if !srv.ReadyForConnections(startTimeout) {
		return errors.New("a server accepts no clients")
	}
	client, err := nats.Connect(srv.ClientURL(), nats.InProcessServer(srv))
	if err != nil {
		return err
	}
	s.clients = append(s.clients, client)
	js, err := jetstream.New(client)
	if err != nil {
		return err
	}
	config := jetstream.KeyValueConfig{Bucket: "values", Replicas: members, Storage: s.storage}
	for begun := time.Now(); time.Since(begun) < startTimeout; time.Sleep(100 * time.Millisecond) {
		var bucket jetstream.KeyValue
		if bucket, err = js.CreateOrUpdateKeyValue(ctx, config); err == nil {
			s.buckets = append(s.buckets, bucket)
			break
		}
	}
	return err
}

func (s *natsStore) put(ctx context.Context, k key) (err error) {
	s.revisions[k], err = s.buckets[k.member()].Put(ctx, k.String(), randomValue())
	return err
}

// putNumber stands in for an addition, which the bucket lacks. A real one would need
// a read as well.
func (s *natsStore) putNumber(ctx context.Context, k key) (err error) {
	s.revisions[k], err = s.buckets[k.member()].Put(ctx, k.String(), []byte("17"))
	return err
}

// swap replaces the value that the previous call has written. The server may refuse
// that for a moment after it has acknowledged the previous write.
func (s *natsStore) swap(ctx context.Context, k key) error {
	for {
		revision, err := s.buckets[k.member()].Update(ctx, k.String(), randomValue(), s.revisions[k])
		if !isRefusedForNow(err) {
			s.revisions[k] = revision
			return err
		}
	}
}

// upsert reads a value and replaces it. It retries if the read was out of date.
func (s *natsStore) upsert(ctx context.Context, k key) error {
	for bucket := s.buckets[k.member()]; ; {
		old, err := bucket.Get(ctx, k.String())
		if err != nil {
			return err
		}
		_, err = bucket.Update(ctx, k.String(), randomValue(), old.Revision())
		if !errors.Is(err, jetstream.ErrKeyExists) && !isRefusedForNow(err) {
			return err
		}
	}
}

// isRefusedForNow reports whether the server is still busy with the key's previous write.
func isRefusedForNow(err error) bool {
	refusal, ok := errors.AsType[*jetstream.APIError](err)
	return ok && refusal.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequenceConstant
}

func (s *natsStore) get(ctx context.Context, k key) error {
	_, err := s.buckets[k.member()].Get(ctx, k.String())
	return err
}

func (s *natsStore) list(ctx context.Context, k key) error {
	lister, err := s.buckets[k.member()].ListKeysFiltered(ctx, k.prefix()+"*")
	if err != nil {
		return err
	}
	var keys []string
	for key := range lister.Keys() {
		keys = append(keys, key)
	}
	return k.checkListing(keys)
}

func (s *natsStore) close() {
	for _, client := range s.clients {
		client.Close()
	}
	for _, srv := range s.servers {
		srv.Shutdown()
	}
	_ = os.RemoveAll(s.dir) // it is temporary
}
