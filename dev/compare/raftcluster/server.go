package raftcluster

import (
	"context"
	"io"
	"net"
	"net/netip"
	"slices"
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
	Name     string     // of the member, and Raft's ID
	Raft     *raft.Raft // nil with the option WithoutRaft
	RaftAddr string
	Node     harness.Node

	cluster   *Cluster
	transport *raft.NetworkTransport
	host      string
	ports     []*memnet.Node
	cancel    context.CancelFunc

	bootstraps, hasDNSName, hasClosedPort, electsSlowly, skipsRaft, skipsJoin bool
}

// An Option changes how a server starts.
type Option func(*Server)

// OnHost selects the host, and so the IP address. By default, a server's host
// has the server's name.
func OnHost(host string) Option { return func(s *Server) { s.host = host } }

// Bootstrap makes a server with an empty disk the only voter of a new cluster.
func Bootstrap(s *Server) { s.bootstraps = true }

// WithDNSName gives Raft the address DNSName(name) in place of an IP address.
func WithDNSName(s *Server) { s.hasDNSName = true }

// WithClosedPort lets the host refuse connections to Raft's port.
func WithClosedPort(s *Server) { s.hasClosedPort = true }

// WithSlowElections doubles Raft's timeouts, as on a busy machine.
func WithSlowElections(s *Server) { s.electsSlowly = true }

// WithoutRaft starts a member that is no Raft server.
func WithoutRaft(s *Server) { s.skipsRaft = true }

// WithoutJoin starts a server whose Join has failed.
func WithoutJoin(s *Server) { s.skipsJoin = true }

// DNSName returns an address that follows a server from host to host.
func DNSName(server string) string { return server + ".test:8300" }

// Start starts a server, with the disk of its last run if there was one.
func (c *Cluster) Start(name string, options ...Option) {
	s := &Server{Name: name, cluster: c, host: name}
	for _, option := range slices.Concat(c.options, options) {
		option(s)
	}
	c.boot(s.host)
	if !s.skipsRaft {
		s.startRaft()
	}
	var ctx context.Context
	ctx, s.cancel = context.WithCancel(context.Background())
	c.program(ctx, s)
	c.running[name] = s
	if !s.skipsJoin {
		c.Join(name)
	}
}

// boot makes a new or lost host reachable.
func (c *Cluster) boot(host string) {
	if !slices.Contains(c.hosts, host) {
		c.hosts = append(c.hosts, host)
	}
	c.lostHosts = slices.DeleteFunc(c.lostHosts, func(lost string) bool { return lost == host })
	c.applyPartitions()
}

// Join makes a member join each other running member, in the background.
func (c *Cluster) Join(name string) {
	for _, seed := range c.running {
		if seed.Name != name {
			go c.running[name].Node.Join(seed.addr(gossipPort).String())
		}
	}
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

func (s *Server) startRaft() {
	c := s.cluster
	s.RaftAddr = s.addr(raftPort).String()
	if s.hasDNSName {
		c.dns.Store(DNSName(s.Name), s.RaftAddr)
		s.RaftAddr = DNSName(s.Name)
	}
	port := s.openPort(&c.raftNet, raftPort, nil)
	if s.hasClosedPort {
		port.Shutdown()
	}
	layer := &streamLayer{port: port, addr: s.RaftAddr, dns: &c.dns, closed: make(chan struct{})}
	transport := raft.NewNetworkTransport(layer, 3, 10*time.Second, io.Discard)
	if c.disks[s.Name] == nil {
		c.disks[s.Name] = raft.NewInmemStore()
	}
	conf, disk := raft.DefaultConfig(), c.disks[s.Name]
	conf.LocalID, conf.LogLevel = raft.ServerID(s.Name), "off"
	conf.CommitTimeout = time.Second // fewer idle messages save CPU time; elections do not depend on it
	if s.electsSlowly {
		conf.HeartbeatTimeout, conf.ElectionTimeout = 2*conf.HeartbeatTimeout, 2*conf.ElectionTimeout
	}
	var err error
	s.Raft, err = raft.NewRaft(conf, new(raft.MockFSM), disk, disk, raft.NewInmemSnapshotStore(), transport)
	if err != nil {
		c.T.Fatal(err)
	}
	s.transport = transport
	if s.bootstraps {
		self := raft.Server{ID: conf.LocalID, Address: transport.LocalAddr()}
		_ = s.Raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{self}}).Error() // fails unless the disk is empty
	}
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
		s.cluster.T.Fatal(err)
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
	if s.Raft != nil {
		s.Raft.Shutdown()
		s.transport.Close()
	}
}
