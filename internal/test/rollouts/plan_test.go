package rollouts

import (
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A plan is the set-up of one history.
type plan struct {
	program
	company
	seeding
	naming
	network
	firstStart
	schedule
}

func (p plan) String() string {
	return fmt.Sprintf("program%+v\ncompany%+v\nseeding%+v\nnaming%+v\nnetwork%+v\nfirstStart%+v\nschedule%+v",
		p.program, p.company, p.seeding, p.naming, p.network, p.firstStart, p.schedule)
}

// copyTime returns about how long one copy of the bulk takes on an idle link.
func (p plan) copyTime() time.Duration { return p.Encoding + p.Link.transferTime(p.bytes) }

// program is what the members run. The fields of plans that have a String method
// are exported, because fmt calls it only then.
type program struct {
	store  storeKind
	Preset testbed.Preset
	bootstrap
	labeled bool // Config.Label is set
	bytes   int  // size of the data before the first rollout

	noPushPull bool // Config.PushPullInterval is 0

	// These apply only to delegateStore.
	joinLoop   bool          // it calls Join until it has a member, instead of discover.Run
	onlyJoins  bool          // MergeRemoteState ignores join == false
	nilIfEmpty bool          // LocalState returns nil for an empty store
	Encoding   time.Duration // how long LocalState takes for a store with data
}

// bootstrap is the settings that decide when a process starts a cluster.
type bootstrap struct {
	strict        bool // Config.StrictBootstrap
	mayStartEmpty bool // Config.MayStartEmpty
}

// waitsForSeeds reports whether a process starts no cluster while a seed is silent.
func (p program) waitsForSeeds() bool { return p.strict || !p.mayStartEmpty && !p.joinLoop }

type storeKind string

const (
	delegateStore storeKind = "delegate"
	clusterMap    storeKind = "map"
)

// company is the members that keep no state. A rollout does not replace them.
type company struct {
	others   int
	role     role // of the others
	areSeeds bool // the others are seeds, too
	survive  bool // they keep running in a restart of the cluster
	visitors bool // the command visits each process once, ready or not
}

// A role says what a process does with the state.
type role string

const (
	stateful role = "stateful" // it keeps the state
	gateway  role = "gateway"  // it has a Delegate, and Config.Stateless
	monitor  role = "monitor"  // it has no Delegate
)

// seeding is how a process finds the members.
type seeding struct {
	seeds  seedKind
	spares int           // allHosts, twoHosts: further seeds, whose hosts run no process
	Lookup time.Duration // fromAPI: the longest time for an answer
	TTL    time.Duration // fromDNS: how long the cache keeps an answer
	Outage time.Duration // fromDNS: how long it fails after each start in a rollout
}

type seedKind string

const (
	allHosts  seedKind = "all"     // the addresses of the first deploy
	twoHosts  seedKind = "two"     // the first two of them
	firstHost seedKind = "first"   // the first of them; the member there has no seeds
	atStart   seedKind = "current" // the addresses of the processes that run at the start
	fromAPI   seedKind = "api"     // a source that asks the registry
	fromDNS   seedKind = "dns"     // a host name for the registry's addresses
)

// naming is what the seeds' host names resolve to.
type naming struct {
	byName bool          // allHosts, twoHosts, firstHost: each seed is a host name
	debian bool          // byName: a host's own name is 127.0.1.1, where no node listens
	Late   time.Duration // byName: unless 0, a name exists only from up to this long after its process has started
	ipv6   reach         // unless empty, each name also has its hosts' IPv6 addresses
	nat    bool          // each name has its hosts' addresses at a NAT instead of the advertised ones
}

// reach is what becomes of traffic to an IPv6 address.
type reach string

const (
	routed   reach = "routed"
	unrouted reach = "unrouted" // a dial fails at once
	dropped  reach = "dropped"  // it times out
)

// network is what lies between the hosts.
type network struct {
	Link       link
	loss       float64
	goneSilent bool // an address that is given up does not even refuse connections
	firewall   bool // new hosts do not reach the first deploy's for firewallTime

	// Sidecar is the time after a process's start in which its streams are refused
	// in both directions. Packets pass.
	Sidecar time.Duration
}

// link is each host's connection.
type link struct {
	rate    int64 // bits per second; 0: no limit
	Latency time.Duration
}

var (
	lan     = link{0, 300 * time.Microsecond}
	tenMbit = link{10 * memberlisttest.Mbit, 20 * time.Millisecond}
	oneMbit = link{memberlisttest.Mbit, 30 * time.Millisecond}
)

// transferTime returns about how long so many bytes take.
func (l link) transferTime(bytes int) time.Duration {
	if l.rate == 0 {
		return l.Latency
	}
	return l.Latency + time.Duration(bytes)*8*time.Second/time.Duration(l.rate)
}

// firstStart is how the members start if none runs.
type firstStart struct {
	Spread      time.Duration // they start in random order within this time
	inSequence  bool          // instead, each starts when the previous one is ready
	PartitionAt time.Duration // when a partition begins
	Partition   time.Duration // how long it lasts after a stateful member is ready; 0: there is none
	disk        bool          // the seeds restore the bulk from their disks
}

// schedule is what the orchestrator and the clients do. Its times are upper
// limits: each wait takes from half of one to all of it.
type schedule struct {
	size     int
	Age      time.Duration // of the cluster before the change
	writes   int           // per second
	change   change
	rollouts int
	strategy strategy
	width    int  // how many processes surge and grow start at once
	reverse  bool // a rollout begins with the last member

	stop       exit
	Down       time.Duration // before a replacement starts
	Pause      time.Duration // after it is ready
	newAddress bool          // a replacement gets another address
	newName    bool          // and another name
	senderExit exit          // unless empty, one member exits while it answers a join
}

// A change is what happens to a cluster.
type change string

const (
	deploy  change = "first start" // begins each history
	roll    change = "rollout"
	restart change = "restart"    // all members stop, and then start
	shrink  change = "scale-down" // members leave one after another, with a backlog
)

type strategy string

const (
	replace strategy = "replace" // stop a member, and start its replacement
	surge   strategy = "surge"   // start a replacement, and stop the member when that is ready
	grow    strategy = "grow"    // add members, and then replace
)

// exit is how a process ends.
type exit string

const (
	leave    exit = "leave"
	shutdown exit = "shutdown" // without Leave
	crash    exit = "crash"
)
