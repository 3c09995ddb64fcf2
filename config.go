package memberlist

import (
	"io"
	"log"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-metrics"
	"github.com/memberlist/memberlist/internal/logging"
	"github.com/memberlist/memberlist/internal/wire"
	"github.com/memberlist/memberlist/internal/zone"
)

// The protocol versions that this package supports.
const (
	ProtocolVersionMin uint8 = 1

	// ProtocolVersion2Compatible is the version that the default configurations
	// use. Every node that supports protocol version 2 understands it.
	ProtocolVersion2Compatible = 2

	ProtocolVersionMax = 5
)

// MetaMaxSize is the maximum size of the metadata of a node in bytes. It is the
// limit of hashicorp/memberlist.
const MetaMaxSize = 512

// Config is the configuration of a node. Start with DefaultLANConfig,
// DefaultWANConfig or DefaultLocalConfig and change the fields that differ.
// Validate returns likely mistakes. All members of a cluster should have the
// same settings, except for names, addresses and delegates.
//
// Create copies the Config, so later changes have no effect. Only delegates can
// be set later: see the field Delegate. Create changes the original Config in
// three cases: it sets BindPort and AdvertisePort if it has chosen a free port,
// Keyring if it has created a Keyring for SecretKey, and Name if there are
// spaces or line ends around it. Use one Config per node.
//
// The minimum of all times is 1 ms, because a number without a unit is in
// nanoseconds: ProbeInterval = 1 is not a second. For shorter times, Create logs
// an error and uses the value of DefaultLANConfig. For HostTimeout,
// ReconcileTimeout and SuspicionFloor, which hashicorp/memberlist does not have,
// it returns an error.
type Config struct {
	// Name identifies this node. It must be unique in the cluster and should
	// stay the same after a restart. The default configurations use the host
	// name, so set it if several nodes run on one host. If two running nodes
	// have the same name, each member lists only one of them, and they may
	// not agree on which. ConflictDelegate is called.
	Name string

	// Transport sends and receives packets and streams. nil means a
	// NetTransport on BindAddr and BindPort.
	Transport Transport

	// Label separates clusters whose nodes can reach each other: each packet
	// and stream contains it, and those with another label are dropped. It is
	// authenticated if encryption is enabled. It takes up space in every
	// packet. The maximum is LabelMaxSize bytes.
	Label string

	// SkipInboundLabelCheck accepts packets and streams with any label. Use it
	// while you introduce a label into a running cluster, or if the transport
	// checks labels. With encryption, it does not help to introduce a label:
	// nodes with a label cannot decrypt messages without one.
	SkipInboundLabelCheck bool

	// BindAddr is the IP address to listen on, or a host name that resolves to
	// one. "0.0.0.0" means all addresses of the host. An IPv6 address may be in
	// brackets. BindPort is the port for
	// packets (UDP) and streams (TCP), and the default port of addresses passed
	// to Join. If BindPort is 0, a free port is chosen.
	BindAddr string
	BindPort int

	// AdvertiseAddr and AdvertisePort are the address at which other members
	// reach this node, if address translation or a proxy makes it differ from
	// the bind address. A configured address never changes.
	//
	// If AdvertiseAddr is empty, "0.0.0.0" or "::", BindAddr is used. If BindAddr is "0.0.0.0" or
	// "::", the node chooses an address of the host, preferably a private one.
	// When the node joins a cluster, it changes to the local address from which
	// it reaches the other members. Later it chooses another address if the
	// host loses the current one, or if no other host can reach the current
	// one. Other members then see the node leave and join. LocalNode returns
	// the current address. A NetTransport ignores AdvertisePort if
	// AdvertiseAddr is empty, and advertises the port that it listens on.
	AdvertiseAddr string
	AdvertisePort int // 0 means the bound port

	// ProtocolVersion is the protocol version that this node uses, from
	// ProtocolVersionMin to ProtocolVersionMax. Increase it only if all members
	// understand the new version. With version 1, all nodes must use the same
	// port.
	ProtocolVersion uint8

	// TCPTimeout is the maximum time for opening a stream. The push/pull (see
	// PushPullInterval) or message on the stream may take the same time again.
	// A node keeps reading for up to 90 seconds more while at least 4 KiB per
	// second arrive, and package cluster gives its large messages that time.
	// 0 and negative values mean 10 seconds.
	TCPTimeout time.Duration

	// IndirectChecks is the number of other members that are asked to ping a
	// member that has not answered in time. Higher values make false suspicions
	// less likely when only the path between two members fails.
	IndirectChecks int

	// RetransmitMult determines how many times a node sends a broadcast:
	// RetransmitMult * ceil(log10(N+1)) times in a cluster of N members, and at
	// least once. Higher values help if packets are lost. Membership changes
	// are sent at least min(11, 3*(N-1)) times. Otherwise a member of a small
	// cluster would sometimes miss a change.
	RetransmitMult int

	// SuspicionMult determines how much time a suspected member has to refute
	// the suspicion before it is declared dead: at least SuspicionMult *
	// max(1, log10(N)) * ProbeInterval in a cluster of N members. Higher values
	// tolerate slower members and detect real failures later. The time may be
	// shorter if the host of the member refuses connections, because the
	// process of the member has then ended. With 0, suspected members are
	// declared dead at once.
	SuspicionMult int

	// SuspicionMaxTimeoutMult multiplies the time to refute a suspicion that no
	// other member confirms. Each confirmation shortens the time. After
	// SuspicionMult-2 confirmations, the time is as short as without this
	// setting (Lifeguard, section IV-B). It also ends then if the member ignores
	// another ping while other nodes answer. In clusters with fewer than
	// SuspicionMult members, SuspicionMaxTimeoutMult has no effect. 0 and 1
	// disable it.
	SuspicionMaxTimeoutMult int

	// SuspicionFloor shortens a suspicion to this time if three other members
	// have pinged the suspect without an answer, or all other members if there
	// are fewer than three. It has no effect in a cluster of two, nor for ten
	// minutes after the member has refuted a suspicion. 0 disables it.
	//
	// Deprecated: use HostTimeout, which finds a lost host sooner. With
	// SuspicionFloor, a process that only stalls for that long is dead, too.
	SuspicionFloor time.Duration

	// PushPullInterval is the time between two push/pulls. In a push/pull, this
	// node and a random member send each other their member tables and the data
	// of Delegate.LocalState, over a stream. This repairs lost gossip. In a
	// cluster of N > 32 members, the interval is multiplied by
	// ceil(log2(N)-5)+1. 0 disables periodic push/pulls, and also those that
	// follow a join or many changes. Join itself always does a push/pull.
	PushPullInterval time.Duration

	// PushPullNodes is the number of push/pulls in each PushPullInterval, one
	// after another. 0 means 1.
	PushPullNodes int

	// ProbeInterval is the time between two probes. Each probe checks one
	// member. Shorter intervals detect failures sooner and cost more packets. 0
	// disables failure detection.
	//
	// ProbeTimeout is how long a member may take to answer before other members
	// are asked to ping it. It should be above the 99th percentile of the
	// round-trip time and below ProbeInterval.
	ProbeInterval time.Duration
	ProbeTimeout  time.Duration

	// DisableTcpPings disables stream pings: pings over TCP, which are sent
	// together with indirect pings. A member that answers only the stream ping
	// is not suspected. If that happens repeatedly, the node logs why packets
	// are probably lost.
	//
	// DisableTcpPingsForNode disables stream pings to the members for which it
	// returns true. It may be called from any goroutine and must not block.
	// Probes ignore both fields if ProbeByStream is set.
	DisableTcpPings        bool
	DisableTcpPingsForNode func(nodeName string) bool

	// AwarenessMaxMultiplier limits how long a node waits for acks if the node
	// itself seems to be slow (Lifeguard, section IV-A). A node that misses
	// acks increases its health score, which is 0 at first. It then suspects a
	// member only after ProbeInterval * (score+1) without an ack. The maximum
	// score is AwarenessMaxMultiplier-1. 0 and 1 disable this.
	AwarenessMaxMultiplier int

	// GossipInterval is the time between two gossip rounds. In each round,
	// queued messages are sent to GossipNodes random members. Membership
	// changes are forwarded earlier, after 1/40 of GossipInterval. If
	// GossipInterval or GossipNodes is 0, messages are only sent together with
	// probes.
	//
	// GossipToTheDeadTime is the time for which dead members still receive
	// gossip, so that a member that was wrongly declared dead can refute this.
	// Afterwards, dead members and those that have left are removed from the
	// member table.
	GossipInterval      time.Duration
	GossipNodes         int
	GossipToTheDeadTime time.Duration

	// GossipVerifyIncoming rejects messages that are not encrypted, and
	// GossipVerifyOutgoing encrypts messages. Both have no effect without keys.
	// To enable encryption in a running cluster, set keys on all nodes with
	// both disabled, then enable GossipVerifyOutgoing on all, then
	// GossipVerifyIncoming.
	GossipVerifyIncoming bool
	GossipVerifyOutgoing bool

	// EnableCompression compresses packets and streams if they become shorter.
	// It costs CPU time. Compressed messages are always accepted.
	EnableCompression bool

	// CompressionAlgorithm is the algorithm of the messages that this node
	// sends. Every node of this library reads all algorithms. Empty means
	// CompressionAlgorithmLZW, the only one that hashicorp/memberlist v0.7.0
	// reads.
	CompressionAlgorithm CompressionAlgorithm

	// SecretKey enables encryption with AES-128, AES-192 or AES-256. It must
	// have 16, 24 or 32 random bytes; ParseKeyring reads keys in hexadecimal and
	// base64. Create makes it the primary key of Keyring, and creates the Keyring
	// if there is none. GossipVerifyOutgoing and GossipVerifyIncoming must be on,
	// as in the default configurations.
	//
	// Packages fmt and log/slog print only the length of SecretKey. But fmt
	// prints the key itself if a struct has a Config (not a *Config) in an
	// unexported field, and may do so with other verbs than %v. Encoders that
	// use reflection, such as encoding/json, also output the key.
	SecretKey SecretKey

	// Keyring holds the encryption keys. Messages are encrypted with the
	// primary key. Received messages may be encrypted with any key of the
	// Keyring, so keys can be changed while the cluster runs. Without keys,
	// nothing is encrypted.
	Keyring *Keyring

	// Delegate and the other delegates are the interface to the application.
	// Each may be nil. DelegateProtocolVersion is the version of the
	// application's own protocol that this node uses. The node understands the
	// versions from DelegateProtocolMin to DelegateProtocolMax. Push/pulls with
	// members that have incompatible versions are refused.
	//
	// A delegate that needs the Memberlist can be set in the same Config after
	// Create. The node uses it from the next call of Join, UpdateNode or Members
	// on; Join(nil) suffices. These methods read the Config without a lock, so
	// they must not run while the program sets a delegate. If the Config is
	// passed to Create again, only the newer node uses delegates that are set
	// later.
	//
	// A delegate that is already set cannot be replaced, except Ping. The node
	// reads the field Ping of the original Config before each call, so a new
	// value takes effect at once. It reads the field without a lock, so a
	// program that changes it must prevent a data race.
	Delegate                Delegate
	DelegateProtocolVersion uint8
	DelegateProtocolMin     uint8
	DelegateProtocolMax     uint8
	Events                  EventDelegate
	Conflict                ConflictDelegate
	Merge                   MergeDelegate
	Ping                    PingDelegate
	Alive                   AliveDelegate

	// Zone is the name of the availability zone or region of this node. Gossip,
	// large broadcasts and periodic push/pulls then stay inside of the zone,
	// except for a few copies of each broadcast. Members without a zone still
	// receive gossip. Applications must forward the broadcasts that they
	// receive, as gossip always requires. A NodeSelection has priority. Only the
	// first 128 bytes count. See docs/regions.md.
	//
	// The deprecated Options.Zone of package cluster has priority if both
	// are set. That package also uses it to choose owners.
	Zone string

	// NodeSelection restricts gossip and periodic push/pulls to some of the
	// members, if Zone does not suffice. Probes, reconnects with failed
	// members, the message of Leave, and broadcasts above UDPBufferSize (see
	// LargeBroadcastSize) are not restricted. It must be set before Create. nil
	// selects all members.
	//
	// Some members of each zone must select members of other zones. Otherwise
	// only probes transfer changes from one zone to another.
	NodeSelection NodeSelectionDelegate

	// DNSConfigPath is the path of a resolv.conf. Host names passed to Join are
	// resolved by the system, including its search list and hosts file. The
	// system may return only some of the addresses of a name, because DNS
	// responses over UDP may be truncated. So the node then also looks the name
	// up over TCP. If the path is not /etc/resolv.conf, the name servers and the
	// search list in that file are used for this, and also for names that the
	// system does not know. If the path is empty, only the system is used.
	DNSConfigPath string

	// LogOutput or Logger, but not both, receives log lines, such as "[WARN]
	// memberlist: text key=value". If none of LogOutput, Logger and Slog is set,
	// the lines go to os.Stderr. Lines that go directly to an *os.File contain
	// no debug messages. Another writer receives all levels, and may filter them.
	LogOutput io.Writer
	Logger    *log.Logger

	// HandoffQueueDepth is the maximum length of each of two queues. In one,
	// messages of the application that have arrived in packets wait for
	// Delegate.NotifyMsg. In the other, alive messages wait for
	// AliveDelegate.NotifyAlive. Further messages are dropped and counted in
	// Stats.Dropped. Each queue also has a limit of 64 MiB. 0 means 1024.
	HandoffQueueDepth int

	// UDPBufferSize is the maximum size of the packets that this node fills
	// with gossip, in bytes with all headers. Keep it below the MTU of the
	// network. Larger packets are accepted. 0 means 1400.
	UDPBufferSize int

	// DeadNodeReclaimTime is how long a member must have been dead before a
	// node with another address can take its name without a check. The check
	// takes about a second: the name moves to the new address only if the node
	// there answers, and no node answers at the old address. 0 means that the
	// check is always made. The name of a member that has left can be taken
	// immediately. With a ProbeInterval of 0, the check never succeeds.
	DeadNodeReclaimTime time.Duration

	// ReconcileTimeout is the time for which this node tries to reconnect to a
	// failed member at its last address. If the member answers, a push/pull
	// follows as in a Join. This merges the parts of a cluster after a
	// partition. Members that have left, or were removed by ForceRemove, are
	// not contacted. 0 disables reconnects, except in the ten probe intervals
	// after a failure, in which a process may restart.
	//
	// A node that has lost at least half of the members tries every few seconds,
	// so a partition heals at once. Crashes that were seen do not count. Other
	// attempts become rarer after 30 s, and so do those at an address that
	// another node has received.
	//
	// For the same time, the node tries its seeds again: the latest 64
	// addresses of successful calls of Join. While at least half of the cluster
	// has failed, it joins whoever runs there. Otherwise it tries only an address
	// whose member has failed or left, and does not merge with another cluster.
	// Without a Label, that address must have a host name or a node name. For
	// example, a recreated container keeps its host name, but may have another
	// address and node name. A node name in a seed must match. With a Label, a
	// seed that no member advertises, such as a load balancer, is also tried in
	// the first minutes after Join, because it may lead to further nodes.
	ReconcileTimeout time.Duration

	// RequireNodeNames requires a node name in each address that is passed to a
	// method. Without a name, the method returns ErrNameRequired. Use it with
	// transports that authenticate names.
	RequireNodeNames bool

	// CIDRsAllowed are the IP networks of members. Alive messages that come
	// from other networks, or announce an address in another network, are
	// ignored. An empty list allows all networks. See ParseCIDRs.
	CIDRsAllowed []net.IPNet

	// MetricLabels are added to every metric that the node passes to go-metrics.
	MetricLabels []metrics.Label

	// QueueCheckInterval is the time between two measurements of the gauges:
	// the lengths of the queues and the number of members in each state. 0
	// disables them.
	QueueCheckInterval time.Duration

	// MsgpackUseNewTimeFormat has no effect: no message contains a time.
	MsgpackUseNewTimeFormat bool

	// Slog receives structured log records instead of Logger and LogOutput.
	Slog *slog.Logger

	// Meta is the metadata of this node, at most MetaMaxSize bytes, for
	// applications without a Delegate. If it is not nil, Delegate.NodeMeta is
	// not called. UpdateMeta changes it later.
	Meta []byte

	// ReportSuspects makes Members, NotifyJoin and NotifyUpdate report
	// suspected members with StateSuspect. Otherwise they have StateAlive,
	// because existing programs ignore members in other states.
	ReportSuspects bool

	// ProbeByStream sends pings only by stream, for networks that block UDP.
	// Each probe then opens a connection, and membership changes are only
	// transferred by push/pulls. There are no indirect pings, and Leave waits
	// for no acknowledgement. Probes measure neither distances nor round trips,
	// so a round trip above half of ProbeInterval causes repeated suspicions.
	ProbeByStream bool

	// MaxMembers limits the size of the member table: this node, living
	// members, and dead ones until GossipToTheDeadTime has passed. Further
	// nodes are ignored, and counted in Stats.Dropped. MaxMembers limits the
	// memory that forged members can take in clusters without encryption. Use
	// at least twice the expected size. 0 means no limit.
	MaxMembers int

	// MaxStreamsPerSource limits the number of concurrent streams from one IP
	// address, except for push/pulls. Use it if untrusted hosts can connect.
	// Behind a gateway or address translation, many nodes share one address. A
	// low limit slows long queries of package cluster, which use up to 64 streams
	// in each direction. 0 means no limit.
	MaxStreamsPerSource int

	// LargeBroadcastSize enables broadcasts that are too large for a packet, up
	// to this size in bytes. The maximum is 20,971,496. They are sent by stream.
	// A member that receives such a broadcast for the first time passes it to
	// Delegate.NotifyMsg and forwards it to 2 + ln N other members in a cluster
	// of N members. Repetitions are ignored. 0 disables large broadcasts.
	//
	// To get large broadcasts, the node also calls Delegate.GetBroadcasts with
	// an overhead of LargeBroadcastSize and a limit of twice that size, so that
	// each call returns only one message, of up to the maximum size. Equal
	// messages within ten minutes are treated as one broadcast.
	//
	// A node forwards at most 256 messages at the same time. Their total size
	// is limited to 32 MiB, or to four times LargeBroadcastSize if that is
	// more. A node forwards at most 65,536 messages in 30 seconds. Further
	// messages are delivered, but not forwarded.
	//
	// All members must use the same value. Members on which it is 0, and nodes
	// of hashicorp/memberlist, do not forward large broadcasts. The
	// applications of these nodes receive 24 additional bytes before each large
	// broadcast.
	LargeBroadcastSize int

	// ReclaimUnreachable has no effect.
	//
	// Deprecated: DeadNodeReclaimTime describes how a restarted node with a new
	// address gets its name back.
	ReclaimUnreachable bool

	// DisableFastCrashDetection leaves the detection of crashes to probes, which
	// take some seconds. By default each node keeps an idle stream to two
	// members. On Linux and macOS, a member is declared dead within about a
	// tenth of a second if that stream ends, its host refuses a new one, and it
	// answers no pings.
	// That is so after a panic or kill -9, but not if a host vanishes, and not
	// after Shutdown. So a crash with a quick restart shows as a failure and a
	// join. If a proxy or a firewall imitates all three signs, the member
	// returns as soon as packets pass again.
	//
	// With this setting, a node neither watches other members nor is watched.
	// The same applies with DisableTcpPings, ProbeByStream, a ProbeInterval of
	// 0, and a custom Transport that is no WatchableTransport.
	DisableFastCrashDetection bool

	// HostTimeout is the time after which a member is declared dead if its host is
	// unreachable: it answers no ping, directly or through other members, and
	// neither accepts nor refuses a connection. All members know that after about
	// 1.2 times HostTimeout. The kernel of a process that only stalls still
	// accepts connections, so that process gets the full suspicion time.
	//
	// A frozen VM and a network outage look like a lost host. So take the longest
	// outage to tolerate, add a second for ARP if the link loses its carrier, and
	// double that. Each node sends and answers 10 more pings per HostTimeout, in a
	// cluster of any size. The minimum is 100 ms. 0, the default, leaves lost
	// hosts to probes.
	//
	// HostTimeout needs fast crash detection, and a NetTransport or the network
	// of package memberlisttest. It has no effect with your own Transport. It
	// does not cover members that run hashicorp/memberlist, have no UDP or are
	// behind a proxy, nor the simultaneous loss of half the hosts or more,
	// except in a cluster of two. Probes detect these failures.
	HostTimeout time.Duration
}

// CompressionAlgorithm is the name of a compression algorithm.
type CompressionAlgorithm string

// The compression algorithms. Snappy takes less CPU time than LZW, but its
// messages are often longer.
const (
	CompressionAlgorithmLZW    CompressionAlgorithm = "lzw"
	CompressionAlgorithmSnappy CompressionAlgorithm = "snappy"
)

// compressionAlgorithms are the valid values of Config.CompressionAlgorithm.
var compressionAlgorithms = map[CompressionAlgorithm]wire.Algorithm{
	"": wire.LZW, CompressionAlgorithmLZW: wire.LZW, CompressionAlgorithmSnappy: wire.Snappy,
}

// defaultPort is BindPort and AdvertisePort in all default configurations. It
// is that of hashicorp/memberlist and Serf, so their addresses and firewall
// rules stay valid.
const defaultPort = 7946

const defaultDNSConfigPath = "/etc/resolv.conf"

// If a field of a Config is 0, the node uses these values instead. They are
// those of DefaultLANConfig in hashicorp/memberlist. A packet of 1,400 bytes
// leaves room for the headers of IP, UDP and a tunnel in an Ethernet frame of
// 1,500.
const (
	defaultTCPTimeout        = 10 * time.Second
	defaultHandoffQueueDepth = 1024
	defaultUDPBufferSize     = 1400
)

// DefaultLANConfig returns a configuration for members in one local network or
// data center. Its Name is the host name. The default configurations differ in
// these settings:
//
//	                             LAN          WAN         Local
//	ProbeInterval, ProbeTimeout  1s, 500ms    5s, 3s      1s, 200ms
//	SuspicionMult                4            6           3
//	IndirectChecks               3            3           1
//	GossipInterval, GossipNodes  200ms, 3     500ms, 4    100ms, 3
//	RetransmitMult               4            4           2
//	PushPullInterval             30s          60s         15s
//	GossipToTheDeadTime          30s          60s         15s
//	TCPTimeout                   10s          30s         1s
//
// All of them have BindAddr 0.0.0.0, BindPort and AdvertisePort 7946,
// SuspicionMaxTimeoutMult 6, PushPullNodes 1, ReconcileTimeout 24h,
// AwarenessMaxMultiplier 8, UDPBufferSize 1400, HandoffQueueDepth 1024,
// QueueCheckInterval 30s, ProtocolVersion 2 and DNSConfigPath /etc/resolv.conf.
// They enable compression, GossipVerifyIncoming and GossipVerifyOutgoing.
func DefaultLANConfig() *Config {
	hostname, _ := os.Hostname() // Validate reports an empty name
	return &Config{
		Name:                    hostname,
		BindAddr:                "0.0.0.0",
		BindPort:                defaultPort,
		AdvertisePort:           defaultPort,
		ProtocolVersion:         ProtocolVersion2Compatible,
		TCPTimeout:              defaultTCPTimeout,
		IndirectChecks:          3,
		RetransmitMult:          4,
		SuspicionMult:           4,
		SuspicionMaxTimeoutMult: 6,
		PushPullInterval:        30 * time.Second,
		PushPullNodes:           1,
		ProbeInterval:           time.Second,
		ProbeTimeout:            500 * time.Millisecond,
		AwarenessMaxMultiplier:  8,
		GossipInterval:          200 * time.Millisecond,
		GossipNodes:             3,
		GossipToTheDeadTime:     30 * time.Second,
		ReconcileTimeout:        24 * time.Hour,
		GossipVerifyIncoming:    true,
		GossipVerifyOutgoing:    true,
		EnableCompression:       true,
		DNSConfigPath:           defaultDNSConfigPath,
		HandoffQueueDepth:       defaultHandoffQueueDepth,
		UDPBufferSize:           defaultUDPBufferSize,
		QueueCheckInterval:      30 * time.Second,
	}
}

// DefaultWANConfig returns a configuration for members in different regions:
// see DefaultLANConfig.
func DefaultWANConfig() *Config {
	c := DefaultLANConfig()
	c.TCPTimeout = 30 * time.Second
	c.SuspicionMult = 6
	c.PushPullInterval = 60 * time.Second
	c.ProbeInterval = 5 * time.Second
	c.ProbeTimeout = 3 * time.Second
	c.GossipInterval = 500 * time.Millisecond
	c.GossipNodes = 4
	c.GossipToTheDeadTime = 60 * time.Second
	return c
}

// DefaultLocalConfig returns a configuration for members on one host, as in
// tests: see DefaultLANConfig.
func DefaultLocalConfig() *Config {
	c := DefaultLANConfig()
	c.TCPTimeout = time.Second
	c.IndirectChecks = 1
	c.RetransmitMult = 2
	c.SuspicionMult = 3
	c.PushPullInterval = 15 * time.Second
	c.ProbeTimeout = 200 * time.Millisecond
	c.GossipInterval = 100 * time.Millisecond
	c.GossipToTheDeadTime = 15 * time.Second
	return c
}

// BuildVsnArray returns the versions that this node announces. The first three
// are the minimum, maximum and current version of the protocol of this package.
// The last three are those of the application's protocol: see Config.Delegate. A
// node understands the version that it speaks, even if the configured range does
// not include it.
func (c *Config) BuildVsnArray() []uint8 {
	spoken := c.DelegateProtocolVersion
	return []uint8{
		ProtocolVersionMin, ProtocolVersionMax, c.ProtocolVersion,
		min(c.DelegateProtocolMin, spoken), max(c.DelegateProtocolMax, spoken), spoken,
	}
}

// EncryptionEnabled reports whether Keyring has a key. Create adds SecretKey to
// Keyring. Before that, EncryptionEnabled ignores SecretKey.
func (c *Config) EncryptionEnabled() bool {
	return c.Keyring != nil && len(c.Keyring.GetKeys()) > 0
}

// IPMustBeChecked reports whether CIDRsAllowed restricts the addresses of
// members.
func (c *Config) IPMustBeChecked() bool {
	return len(c.CIDRsAllowed) > 0
}

// withDefaults returns a copy of c in which default values replace zeros. Name
// and AdvertiseAddr have no spaces or line ends around them.
func (c *Config) withDefaults() *Config {
	filled := *c
	filled.Name, filled.Zone = strings.TrimSpace(c.Name), zone.Clean(c.Zone)
	if addr, err := parseAdvertiseAddr(c.AdvertiseAddr); err == nil {
		filled.AdvertiseAddr = ""
		if addr.IsValid() {
			filled.AdvertiseAddr = addr.String()
		}
	}
	filled.Meta, filled.CIDRsAllowed = slices.Clone(c.Meta), slices.Clone(c.CIDRsAllowed)
	if filled.TCPTimeout <= 0 {
		filled.TCPTimeout = defaultTCPTimeout
	}
	if filled.HandoffQueueDepth <= 0 {
		filled.HandoffQueueDepth = defaultHandoffQueueDepth
	}
	if filled.UDPBufferSize <= 0 {
		filled.UDPBufferSize = defaultUDPBufferSize
	}
	return &filled
}

// logger returns a logger that writes to Slog, Logger or LogOutput, whichever
// is set. If none is set, it writes to os.Stderr.
func (c *Config) logger() *slog.Logger {
	return logging.New(logging.Options{Slog: c.Slog, Logger: c.Logger, Output: c.LogOutput})
}
