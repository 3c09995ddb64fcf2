package raftcluster

import (
	"context"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/memberlist/memberlist/dev/compare/adapter/ours"
	"github.com/memberlist/memberlist/dev/compare/adapter/reference"
	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/core/memnet"
)

const gossipPort, raftPort = 7946, 8300

// A Program is the code under test. It calls [Server.CreateNode], and starts a
// goroutine that changes the voters until ctx is canceled.
type Program func(ctx context.Context, s *Server)

// A Server is one process.
type Server struct {
	Name string // of the member, and Raft's ID
	Raft *raft.Raft
	Node harness.Node

	cluster   *Cluster
	store     store
	transport *raft.NetworkTransport
	host      string
	ports     []*memnet.Node
	cancel    context.CancelFunc

	electsSlowly bool
}

// An Option changes how a server starts.
type Option func(*Server)

// WithNewHost starts a server at a new IP address, as with a pod. By default,
// a server returns at its old address.
func WithNewHost(s *Server) { s.host = strconv.Itoa(len(s.cluster.hosts)) }

// WithSlowElections doubles Raft's timeouts, as on a busy machine.
func WithSlowElections(s *Server) { s.electsSlowly = true }

// Address returns a server's address for Raft, a DNS name that follows it from
// host to host.
func Address(name string) raft.ServerAddress { return raft.ServerAddress(name + ".test:8300") }

// Start starts a server, with the disk of its last run if there was one. The
// server joins each running member, in the background.
func (c *Cluster) Start(name string) {
	s := &Server{Name: name, cluster: c, host: name}
	for _, option := range c.options {
		option(s)
	}
	if !slices.Contains(c.hosts, s.host) {
		c.hosts = append(c.hosts, s.host)
	}
	s.startRaft()
	var ctx context.Context
	ctx, s.cancel = context.WithCancel(context.Background())
	c.program(ctx, s)
	for _, seed := range c.Running() {
		go s.Node.Join(c.server(seed).addr(gossipPort).String())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running[name] = s
}

// IsVoter reports whether a server is a voter in its own configuration.
func (s *Server) IsVoter() bool { return slices.Contains(s.voters(), s.Name) }

// voters returns the sorted voters in the server's configuration.
func (s *Server) voters() (names []string) {
	for _, server := range s.Raft.GetConfiguration().Configuration().Servers {
		if server.Suffrage == raft.Voter {
			names = append(names, string(server.ID))
		}
	}
	slices.Sort(names)
	return names
}

// StatsOf stands for an RPC that returns Raft.Stats of another server. It
// returns nil if that server does not run.
func (s *Server) StatsOf(id raft.ServerID) map[string]string {
	if other := s.cluster.server(string(id)); other != nil {
		return other.Raft.Stats()
	}
	return nil
}

func (s *Server) addr(port uint16) netip.AddrPort {
	number := slices.Index(s.cluster.hosts, s.host) + 1
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(number)}), port)
}

func (s *Server) openPort(network *memnet.Network, number uint16, receive harness.Receive) *memnet.Node {
	port := network.Attach(s.host, net.UDPAddrFromAddrPort(s.addr(number)), receive)
	s.ports = append(s.ports, port)
	return port
}

// startRaft starts Raft. The very first server bootstraps the cluster.
func (s *Server) startRaft() {
	c, addr := s.cluster, Address(s.Name)
	c.dns.Store(addr, s.addr(raftPort).String())
	layer := &streamLayer{port: s.openPort(&c.raftNet, raftPort, nil), addr: addr, dns: &c.dns, closed: make(chan struct{})}
	s.transport = raft.NewNetworkTransport(layer, 3, 10*time.Second, io.Discard)
	isFirst := len(c.disks) == 0
	if c.disks[s.Name] == nil {
		c.disks[s.Name] = &disk{raft.NewInmemStore(), raft.NewInmemSnapshotStore()}
	}
	conf, disk := s.raftConfig(), c.disks[s.Name]
	var err error
	s.Raft, err = raft.NewRaft(conf, &s.store, disk.log, disk.log, disk.snapshots, s.transport)
	if err == nil && isFirst {
		err = s.Raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: conf.LocalID, Address: addr}}}).Error()
	}
	if err != nil {
		c.t.Fatal(err)
	}
	s.store.hasStarted.Store(true)
}

func (s *Server) raftConfig() *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID, conf.LogLevel, conf.TrailingLogs = raft.ServerID(s.Name), "off", trailingLogs
	conf.CommitTimeout = time.Second // fewer idle messages save CPU time; elections do not depend on it
	if s.electsSlowly {
		conf.HeartbeatTimeout, conf.ElectionTimeout = 2*conf.HeartbeatTimeout, 2*conf.ElectionTimeout
	}
	return conf
}

// CreateNode sets s.Node to a member that runs the given library. It adds the
// name, the address and the LAN preset to the settings.
func (s *Server) CreateNode(library harness.Kind, settings harness.Settings) {
	settings.Name, settings.Bind, settings.Port = s.Name, s.addr(gossipPort).Addr().String(), gossipPort
	settings.Protocol, settings.PacketSize, settings.Timers = 2, 1400, harness.LANTimers()
	create := ours.NewInMemory
	if library == harness.Reference {
		create = reference.NewInMemory
	}
	var err error
	s.Node, err = create(settings, func(receive harness.Receive) *memnet.Node {
		return s.openPort(&s.cluster.gossipNet, gossipPort, receive)
	})
	if err != nil {
		s.cluster.t.Fatal(err)
	}
}

// kill closes the ports first, so that the others get no goodbye.
func (s *Server) kill() {
	for _, port := range s.ports {
		port.Shutdown()
		port.CloseStreams()
	}
	s.cancel()
	go s.Node.Shutdown()
	s.Raft.Shutdown()
	s.transport.Close()
}
