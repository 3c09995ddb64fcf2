package sim

import (
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// Settings are the settings of the nodes: the parameters of swim.Machine, and
// those of the simulated process around it. Params.Name is ignored, because
// every node has its own name.
type Settings struct {
	swim.Params

	RetransmitMult int           // as Config.RetransmitMult; see gossip.TransmitLimit
	StreamTimeout  time.Duration // maximum duration of a stream, including the dial
	Inbox          int           // maximum number of received packets that a node stores during Hold or Pause; further packets are lost
	MaxPushPulls   int           // maximum number of push/pulls answered at once; 0: no limit
	PushPullTime   time.Duration // time that a node needs to answer a push/pull
	RowTime        time.Duration // additional time for each row of the received and of the sent table

	Label    string
	Key      *wire.Key // nil: plain text
	Compress bool
	Versions wire.Versions

	// Classic is the share of nodes that follow only the rules of the SWIM and
	// Lifeguard papers, without the extensions in swim.NonPaperRules. It
	// simulates a cluster in which some nodes run another implementation.
	Classic float64
}

// classic reports whether the node with that index follows only the rules of
// the SWIM and Lifeguard papers. The indexes of these nodes are evenly spaced.
func (s *Settings) classic(index int) bool {
	return int(s.Classic*float64(index+1)) > int(s.Classic*float64(index))
}

// follows reports whether the node with that index has the rule r enabled.
func (s *Settings) follows(index int, r swim.Rule) bool {
	return s.Without&r == 0 && (r&swim.NonPaperRules == 0 || !s.classic(index))
}

// LAN returns the settings of memberlist.DefaultLANConfig, but without
// compression. This makes runs faster and packet sizes predictable.
func LAN() Settings { return settingsOf(memberlist.DefaultLANConfig()) }

// WAN returns the settings of memberlist.DefaultWANConfig, without compression.
func WAN() Settings { return settingsOf(memberlist.DefaultWANConfig()) }

// Local returns the settings of memberlist.DefaultLocalConfig, without
// compression.
func Local() Settings { return settingsOf(memberlist.DefaultLocalConfig()) }

// settingsOf returns the settings that correspond to a configuration of the
// library.
func settingsOf(c *memberlist.Config) Settings {
	v := c.BuildVsnArray() // versions of the protocol and of the delegate's protocol: minimum, maximum, current
	return Settings{
		Params: swim.Params{
			ProbeInterval: c.ProbeInterval, ProbeTimeout: c.ProbeTimeout, IndirectChecks: c.IndirectChecks,
			SuspicionMult: c.SuspicionMult, SuspicionMaxTimeoutMult: c.SuspicionMaxTimeoutMult,
			AwarenessMax: c.AwarenessMaxMultiplier, GossipInterval: c.GossipInterval, GossipNodes: c.GossipNodes,
			PacketSize: c.UDPBufferSize, GossipToTheDeadTime: c.GossipToTheDeadTime, PushPullInterval: c.PushPullInterval,
			ReconcileTimeout: c.ReconcileTimeout, BindPort: port, Distances: true, Watches: swim.WatchToDeclare,
		},
		RetransmitMult: c.RetransmitMult, StreamTimeout: c.TCPTimeout,
		Versions: wire.Versions{PMin: v[0], PMax: v[1], PCur: v[2], DMin: v[3], DMax: v[4], DCur: v[5]},
		Inbox:    1000, MaxPushPulls: 127, PushPullTime: 200 * time.Microsecond, RowTime: time.Microsecond,
	}
}

// frame returns how the messages of a packet are encoded. checksum must be true
// only if the receiver supports checksums.
func (s *Settings) frame(g *scratch, checksum bool) wire.Frame {
	f := wire.Frame{Label: s.Label, Key: s.Key, SealVersion: 1, Checksum: checksum}
	if s.Compress {
		f.Compress = &g.compressor
	}
	return f
}

// Part is a part of Lifeguard, or a set of several parts.
type Part uint8

// The parts of Lifeguard, named as in the paper.
const (
	LHAProbe     Part = 1 << iota // a node whose probes fail waits longer for answers
	LHASuspicion                  // a suspicion lasts longer if no other member confirms it
	Buddy                         // a ping to a suspect informs it about the suspicion

	Lifeguard = LHAProbe | LHASuspicion | Buddy
)

// LimitLifeguard disables the parts of Lifeguard that are not in parts. If
// parts is 0, the nodes use plain SWIM.
func (s *Settings) LimitLifeguard(parts Part) {
	if parts&LHAProbe == 0 {
		s.AwarenessMax = 1 // the health score is always 0, which means healthy
	}
	if parts&LHASuspicion == 0 {
		s.SuspicionMaxTimeoutMult = 1 // the maximum timeout equals the minimum
	}
	if parts&Buddy == 0 {
		s.Without |= swim.Buddy
	}
}
