// Package nodetest runs nodes in virtual time, for the tests of the root package
// and of the packages that a node consists of.
package nodetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/emulation"
	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/inspect"
	"github.com/memberlist/memberlist/internal/core/statesync"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// InVirtualTime runs f in a testing/synctest bubble: the clock advances only
// while all goroutines are blocked. Nodes that f creates with env are connected
// by an in-memory network, and draw their choices from longtest.Seed.
func InVirtualTime(t *testing.T, f func(t *testing.T, env *Env)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f(t, &Env{T: t, Net: new(memberlist.MockNetwork), seeds: emulation.NewRand(longtest.Seed(t), 1)})
	})
}

// Env creates the nodes of a test. They are shut down when the test ends.
// Most tests check the node m, or nodes that Env.Cluster has created. The
// node s is usually a FakeNode, and z is another real node.
type Env struct {
	T   *testing.T
	Net *memberlist.MockNetwork

	seeds *rand.Rand // one for each node
}

// transport returns the transport of a new node.
func (env *Env) transport(name string) *memberlist.MockTransport {
	t := env.Net.NewTransport(name)
	emulation.SetSeed(t, env.seeds.Uint64())
	return t
}

// Config returns the configuration of a node: the LAN defaults, the in-memory
// network, and a log that is shown if the test fails.
func (env *Env) Config(name string) *memberlist.Config {
	conf := memberlist.DefaultLANConfig()
	conf.Name = name
	conf.Transport = env.transport(name)
	conf.DNSConfigPath = "" // use only the system resolver, which some tests replace
	conf.Logger = log.New(testLog{env.T}, name+" ", 0)
	return conf
}

// Create starts a node. The tweaks change its configuration before that.
func (env *Env) Create(name string, tweaks ...func(*memberlist.Config)) *memberlist.Memberlist {
	env.T.Helper()
	conf := env.Config(name)
	for _, tweak := range tweaks {
		tweak(conf)
	}
	m, err := memberlist.Create(conf)
	if err != nil {
		env.T.Fatalf("create %s: %v", name, err)
	}
	env.T.Cleanup(func() { m.Shutdown() })
	return m
}

// Cluster starts n nodes with the names a, b, c and so on, and joins them to
// one cluster. It returns when each node knows all others.
func (env *Env) Cluster(n int, tweaks ...func(*memberlist.Config)) []*memberlist.Memberlist {
	env.T.Helper()
	nodes := make([]*memberlist.Memberlist, n)
	for i := range nodes {
		name := string(rune('a' + i))
		if i >= 26 {
			name = fmt.Sprint("n", i)
		}
		nodes[i] = env.Create(name, tweaks...)
		if i > 0 {
			env.Join(nodes[i], nodes[0])
		}
	}
	env.Eventually(time.Minute, "each node sees all others", func() bool {
		return !slices.ContainsFunc(nodes, func(m *memberlist.Memberlist) bool { return m.NumMembers() != n })
	})
	return nodes
}

// Join makes m join the cluster of peer. When it returns, each of the two nodes
// has merged the state of the other one.
func (env *Env) Join(m, peer *memberlist.Memberlist) {
	env.T.Helper()
	if n, err := m.Join([]string{peer.LocalNode().Address()}); n != 1 || err != nil {
		env.T.Fatalf("join = %d, %v", n, err)
	}
	synctest.Wait() // peer merges the state of m after it has answered
}

// Eventually waits until ok returns true. The test fails if that takes longer
// than limit. ok is called when all other goroutines are blocked, so pending
// events have been delivered and logged.
func (env *Env) Eventually(limit time.Duration, what string, ok func() bool) {
	env.T.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(10 * time.Millisecond) {
		synctest.Wait()
		if ok() {
			return
		}
		if time.Now().After(end) {
			env.T.Fatalf("not within %v: %s", limit, what)
		}
	}
}

// Names returns the sorted names of the members that m knows, including m
// itself, separated by spaces.
func Names(m *memberlist.Memberlist) string {
	var all []string
	for _, n := range m.Members() {
		all = append(all, n.Name)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// testLog writes the log of a node to the log of the test.
type testLog struct{ T *testing.T }

func (l testLog) Write(b []byte) (int, error) {
	l.T.Log(strings.TrimSuffix(string(b), "\n"))
	return len(b), nil
}

// EventRecorder is an EventDelegate that records events as text, for example
// "join a" or "dead a".
type EventRecorder struct {
	mu      sync.Mutex
	entries []string
}

func (d *EventRecorder) NotifyJoin(n *memberlist.Node)   { d.add("join", n) }
func (d *EventRecorder) NotifyLeave(n *memberlist.Node)  { d.add(n.State.String(), n) }
func (d *EventRecorder) NotifyUpdate(n *memberlist.Node) { d.add("update", n) }

func (d *EventRecorder) add(what string, n *memberlist.Node) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.entries = append(d.entries, fmt.Sprintf("%s %s", what, n.Name))
}

// String returns all events in order.
func (d *EventRecorder) String() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.Join(d.entries, ", ")
}

// InmemSink returns a metrics sink that receives the metrics of all nodes until
// the test ends.
func InmemSink(t *testing.T) *metrics.InmemSink {
	const century = 100 * 365 * 24 * time.Hour // longer than any test, so that the sink removes no values
	sink := metrics.NewInmemSink(century, century)
	UseSink(t, sink)
	return sink
}

// UseSink makes sink the global metrics sink until the test ends.
func UseSink(t testing.TB, sink metrics.MetricSink) {
	conf := metrics.DefaultConfig("")
	conf.EnableHostname, conf.EnableRuntimeMetrics = false, false
	if _, err := metrics.NewGlobal(conf, sink); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = metrics.NewGlobal(conf, new(metrics.BlackholeSink)) })
}

// CounterSums returns the sum of each counter in the sink, by name.
func CounterSums(sink *metrics.InmemSink) map[string]int {
	all := make(map[string]int)
	for _, interval := range sink.Data() {
		for name, c := range interval.Counters {
			all[name] += int(c.Sum)
		}
	}
	return all
}

// App implements all delegates except NodeSelectionDelegate. Each method calls
// the function in its field, unless that is nil. Before that, it records the
// call. Only calls of GetBroadcasts, AckPayload and NotifyPingComplete are not
// recorded.
type App struct {
	mu    sync.Mutex
	calls []string

	Entered func(method string) // called first by each method, with its name

	Meta       func() []byte                                               // NodeMeta
	Msg        func([]byte)                                                // NotifyMsg
	Broadcasts func(overhead, limit int) [][]byte                          // GetBroadcasts
	State      func(join bool) []byte                                      // LocalState
	MergeState func(state []byte, join bool)                               // MergeRemoteState
	Join       func(*memberlist.Node)                                      // NotifyJoin
	Leave      func(*memberlist.Node)                                      // NotifyLeave
	Update     func(*memberlist.Node)                                      // NotifyUpdate
	Alive      func(*memberlist.Node) error                                // NotifyAlive
	Conflict   func(existing, other *memberlist.Node)                      // NotifyConflict
	Merge      func([]*memberlist.Node) error                              // NotifyMerge
	Payload    func() []byte                                               // AckPayload
	Pinged     func(n *memberlist.Node, rtt time.Duration, payload []byte) // NotifyPingComplete
}

// Install makes app the Delegate of a Config, and all its other delegates
// except NodeSelection.
func (app *App) Install(c *memberlist.Config) {
	c.Delegate, c.Events, c.Alive, c.Conflict, c.Merge, c.Ping = app, app, app, app, app, app
}

// RecordedCalls returns the recorded calls in order, for example "NotifyJoin a,
// NotifyMsg x". With prefixes, it returns only calls that begin with one of
// them.
func (app *App) RecordedCalls(prefixes ...string) string {
	app.mu.Lock()
	defer app.mu.Unlock()
	var matching []string
	for _, call := range app.calls {
		if len(prefixes) == 0 || slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(call, p) }) {
			matching = append(matching, call)
		}
	}
	return strings.Join(matching, ", ")
}

// Set calls change while it holds the lock. change may replace the functions in
// the fields of app while the node runs.
func (app *App) Set(change func()) {
	app.mu.Lock()
	defer app.mu.Unlock()
	change()
}

// current returns the function in a field of app. It holds the lock, because
// Set may replace the function at the same time.
func current[F any](app *App, field *F) F {
	app.mu.Lock()
	defer app.mu.Unlock()
	return *field
}

// Reset removes the recorded calls.
func (app *App) Reset() {
	app.mu.Lock()
	defer app.mu.Unlock()
	app.calls = nil
}

func (app *App) Record(format string, args ...any) {
	app.mu.Lock()
	defer app.mu.Unlock()
	app.calls = append(app.calls, fmt.Sprintf(format, args...))
}

// enter records a call, and calls Entered.
func (app *App) enter(method, format string, args ...any) {
	app.Record(method+format, args...)
	app.entered(method)
}

func (app *App) entered(method string) {
	if f := current(app, &app.Entered); f != nil {
		f(method)
	}
}

func (app *App) NodeMeta(limit int) (meta []byte) {
	app.enter("NodeMeta", " %d", limit)
	if f := current(app, &app.Meta); f != nil {
		meta = f()
	}
	return meta
}

func (app *App) NotifyMsg(b []byte) {
	app.enter("NotifyMsg", " %.20s", b)
	if f := current(app, &app.Msg); f != nil {
		f(b)
	}
}

func (app *App) GetBroadcasts(overhead, limit int) (list [][]byte) {
	app.entered("GetBroadcasts")
	if f := current(app, &app.Broadcasts); f != nil {
		list = f(overhead, limit)
	}
	return list
}

func (app *App) LocalState(join bool) (state []byte) {
	app.enter("LocalState", " %v", join)
	if f := current(app, &app.State); f != nil {
		state = f(join)
	}
	return state
}

func (app *App) MergeRemoteState(state []byte, join bool) {
	app.enter("MergeRemoteState", " %.100s %v", state, join)
	if f := current(app, &app.MergeState); f != nil {
		f(state, join)
	}
}

func (app *App) NotifyJoin(n *memberlist.Node) {
	app.enter("NotifyJoin", " %s", n.Name)
	if f := current(app, &app.Join); f != nil {
		f(n)
	}
}

func (app *App) NotifyLeave(n *memberlist.Node) {
	app.enter("NotifyLeave", " %s %s", n.Name, n.State)
	if f := current(app, &app.Leave); f != nil {
		f(n)
	}
}

func (app *App) NotifyUpdate(n *memberlist.Node) {
	app.enter("NotifyUpdate", " %s", n.Name)
	if f := current(app, &app.Update); f != nil {
		f(n)
	}
}

func (app *App) NotifyAlive(n *memberlist.Node) (err error) {
	app.enter("NotifyAlive", " %s", n.Name)
	if f := current(app, &app.Alive); f != nil {
		err = f(n)
	}
	return err
}

func (app *App) NotifyConflict(existing, other *memberlist.Node) {
	app.enter("NotifyConflict", " %s", existing.Name)
	if f := current(app, &app.Conflict); f != nil {
		f(existing, other)
	}
}

func (app *App) NotifyMerge(peers []*memberlist.Node) (err error) {
	all := make([]string, 0, len(peers))
	for _, n := range peers {
		all = append(all, n.Name)
	}
	slices.Sort(all)
	app.enter("NotifyMerge", " %s", strings.Join(all, "+"))
	if f := current(app, &app.Merge); f != nil {
		err = f(peers)
	}
	return err
}

func (app *App) AckPayload() (payload []byte) {
	app.entered("AckPayload")
	if f := current(app, &app.Payload); f != nil {
		payload = f()
	}
	return payload
}

func (app *App) NotifyPingComplete(n *memberlist.Node, rtt time.Duration, payload []byte) {
	app.entered("NotifyPingComplete")
	if f := current(app, &app.Pinged); f != nil {
		f(n, rtt, payload)
	}
}

// Interceptor is a transport that calls functions of the test before it sends a
// packet or opens a stream. The functions may be nil.
type Interceptor struct {
	*memberlist.MockTransport

	// Write is called before a packet is sent. If it returns an error, the
	// packet is not sent. The node gets this error, except ErrLost.
	Write func(b []byte, to memberlist.Address) error

	// Dial is called before a stream is opened. If handled is true, the stream
	// is not opened, and the caller gets conn and err instead. limit is the
	// timeout.
	Dial func(to memberlist.Address, limit time.Duration) (conn net.Conn, handled bool, err error)
}

// ErrLost makes an Interceptor discard a packet as if the network had lost it.
var ErrLost = errors.New("lost")

// Intercept returns a function that installs an Interceptor in a Config.
func Intercept(p *Interceptor) func(*memberlist.Config) {
	return func(c *memberlist.Config) {
		p.MockTransport = c.Transport.(*memberlist.MockTransport)
		c.Transport = p
	}
}

func (p *Interceptor) WriteTo(b []byte, addr string) (time.Time, error) {
	return p.WriteToAddress(b, memberlist.Address{Addr: addr})
}

func (p *Interceptor) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if p.Write != nil {
		if err := p.Write(b, to); err == ErrLost {
			return time.Now(), nil
		} else if err != nil {
			return time.Time{}, err
		}
	}
	return p.MockTransport.WriteToAddress(b, to)
}

func (p *Interceptor) DialTimeout(addr string, limit time.Duration) (net.Conn, error) {
	return p.DialAddressTimeout(memberlist.Address{Addr: addr}, limit)
}

func (p *Interceptor) DialAddressTimeout(to memberlist.Address, limit time.Duration) (net.Conn, error) {
	if p.Dial != nil {
		if conn, handled, err := p.Dial(to, limit); handled {
			return conn, err
		}
	}
	return p.MockTransport.DialAddressTimeout(to, limit)
}

// SilentAddr returns an address that accepts streams and packets, but never
// answers.
func (env *Env) SilentAddr(name string) string {
	tr := env.transport(name)
	env.T.Cleanup(func() { tr.Shutdown() })
	return AddrOf(tr).String()
}

// AllLevels is a level for LogRecorder that is below the levels of all records.
const AllLevels slog.Level = -100

// LogRecorder is a slog.Handler that records what is logged.
type LogRecorder struct {
	Level slog.Level // records below this level are not logged

	mu      sync.Mutex
	records []slog.Record
}

func (r *LogRecorder) Enabled(_ context.Context, l slog.Level) bool { return l >= r.Level }
func (r *LogRecorder) WithAttrs([]slog.Attr) slog.Handler           { return r }
func (r *LogRecorder) WithGroup(string) slog.Handler                { return r }

func (r *LogRecorder) Handle(_ context.Context, rec slog.Record) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.records = append(r.records, rec.Clone())
	return nil
}

// Install makes a node log to r only.
func (r *LogRecorder) Install(c *memberlist.Config) { c.Logger, c.Slog = nil, slog.New(r) }

// Matching returns the records with the given message.
func (r *LogRecorder) Matching(message string) (found []slog.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rec := range r.records {
		if rec.Message == message {
			found = append(found, rec)
		}
	}
	return found
}

// Reset removes all records.
func (r *LogRecorder) Reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.records = nil
}

// Attr returns the text of an attribute of a record, or "" if there is none.
func Attr(rec slog.Record, key string) (text string) {
	rec.Attrs(func(a slog.Attr) bool {
		if a.Key == key {
			text = a.Value.String()
		}
		return true
	})
	return text
}

// Async runs f on a goroutine and returns a channel that receives its result.
func Async[T any](f func() T) <-chan T {
	done := make(chan T, 1)
	go func() { done <- f() }()
	return done
}

// Incarnation returns the incarnation of a member in the member table of m, or
// 0 if the table does not contain the name.
func Incarnation(m *memberlist.Memberlist, name string) (inc uint32) {
	Engine(m).View(func(c *swim.Machine) {
		row, _ := c.Lookup(name)
		inc = row.Incarnation
	})
	return inc
}

// PacketSizes records the sizes of packets.
type PacketSizes struct {
	mu  sync.Mutex
	all []int
}

// Record can be used as Interceptor.Write.
func (s *PacketSizes) Record(b []byte, _ memberlist.Address) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, len(b))
	return nil
}

func (s *PacketSizes) Reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = nil
}

func (s *PacketSizes) Count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.all)
}

func (s *PacketSizes) Longest() (most int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.all {
		most = max(most, n)
	}
	return most
}

// NodeAt returns a Node with the given address and name. An application can
// create such a Node to send a message to an address that is not in Members.
func NodeAt(addr, name string) *memberlist.Node {
	ap := netip.MustParseAddrPort(addr)
	return &memberlist.Node{Name: name, Addr: net.IP(ap.Addr().AsSlice()), Port: ap.Port()}
}

// RandomBytes returns n bytes that cannot be compressed.
func RandomBytes(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{1}).Read(b)
	return b
}

// FakeNode is a peer without a Memberlist. The test chooses the packets and
// streams that it sends, so they may be invalid or forged.
type FakeNode struct {
	*memberlist.MockTransport
	Env  *Env
	Name string
}

// FakeNode adds a fake node to the network. It is not a member of any cluster.
func (env *Env) FakeNode(name string) *FakeNode {
	return &FakeNode{MockTransport: env.Net.NewTransport(name), Env: env, Name: name}
}

// Message is a message that can be encoded with its type byte.
type Message interface{ Append([]byte) []byte }

// Send sends messages to a node, each in its own packet, and waits until the
// node has handled them.
func (s *FakeNode) Send(to *memberlist.Memberlist, msgs ...Message) {
	s.Env.T.Helper()
	for _, msg := range msgs {
		s.SendRaw(to, msg.Append(nil))
	}
}

// SendRaw sends an encoded packet to a node, and waits until the node has
// handled it.
func (s *FakeNode) SendRaw(to *memberlist.Memberlist, packet []byte) {
	s.Env.T.Helper()
	if _, err := s.WriteTo(packet, to.LocalNode().Address()); err != nil {
		s.Env.T.Fatal(err)
	}
	synctest.Wait()
}

// Received returns the packets that have arrived since the last call.
func (s *FakeNode) Received() (packets [][]byte) {
	for {
		select {
		case p := <-s.PacketCh():
			packets = append(packets, p.Buf)
		default:
			return packets
		}
	}
}

// Messages decodes packets that are not encrypted.
func (env *Env) Messages(packets ...[]byte) (all []wire.Message) {
	env.T.Helper()
	for _, p := range packets {
		opener := wire.Opener{SkipLabel: true, MaxInflated: 1 << 20}
		opened, err := opener.Open(p, nil)
		if err != nil {
			env.T.Fatalf("decode a packet: %v", err)
		}
		all = append(all, opened.Messages...)
	}
	return all
}

// Open opens a stream to a node and writes data to it.
func (s *FakeNode) Open(to *memberlist.Memberlist, data []byte) net.Conn {
	s.Env.T.Helper()
	conn, err := s.DialTimeout(to.LocalNode().Address(), time.Second)
	if err != nil {
		s.Env.T.Fatal(err)
	}
	s.Env.T.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := conn.Write(data); err != nil {
		s.Env.T.Fatal(err)
	}
	synctest.Wait()
	return conn
}

// Request opens a stream to a node, writes data to it, and returns all bytes
// that the node sends until it closes the stream.
func (s *FakeNode) Request(to *memberlist.Memberlist, data []byte) []byte {
	s.Env.T.Helper()
	conn := s.Open(to, data)
	defer conn.Close()
	var answer []byte
	buf := make([]byte, 64<<10)
	for {
		n, err := conn.Read(buf)
		answer = append(answer, buf[:n]...)
		if err != nil {
			synctest.Wait()
			return answer
		}
	}
}

// DefaultVsn is the Vsn field of a node with the default configuration. The
// first three bytes are the minimum, maximum and current version of the
// protocol. The last three are those of the delegate protocol.
var DefaultVsn = []byte{1, 5, 2, 0, 0, 0}

// Alive returns an alive message about the fake node.
func (s *FakeNode) Alive(incarnation uint32) *wire.Alive {
	return &wire.Alive{
		Incarnation: incarnation, Node: s.Name, Addr: AddrOf(s.MockTransport).Addr().AsSlice(), Port: AddrOf(s.MockTransport).Port(),
		Vsn: DefaultVsn,
	}
}

// Row returns the row that describes the fake node in a push/pull.
func (s *FakeNode) Row(incarnation uint32) wire.Row {
	a := s.Alive(incarnation)
	return wire.Row{Name: a.Node, Addr: a.Addr, Port: a.Port, Incarnation: incarnation, Vsn: a.Vsn}
}

// NoTimers disables probes, gossip and periodic push/pulls.
func NoTimers(c *memberlist.Config) {
	c.ProbeInterval, c.GossipInterval, c.PushPullInterval = 0, 0, 0
}

// TrustedTransport makes the transport an ordinary custom one, whose source
// addresses a node trusts: it hides emulation.Host.
func TrustedTransport(c *memberlist.Config) {
	c.Transport = struct {
		memberlist.NodeAwareTransport
		emulation.Seed
	}{c.Transport.(memberlist.NodeAwareTransport), emulation.SeedOf(c.Transport)}
}

// Dropped returns how many messages, packets or streams were dropped, according
// to the metrics. It counts the drops whose labels contain reason.
func Dropped(m *memberlist.Memberlist, sink *metrics.InmemSink, reason string) (n int) {
	Metrics(m).Flush(nil)
	for name, sum := range CounterSums(sink) {
		if strings.Contains(name, "drop") && strings.Contains(name, reason) {
			n += sum
		}
	}
	return n
}

// HandleAlive makes the node handle an alive message, as if it had arrived in a
// packet. So the node adds or updates the member.
func HandleAlive(m *memberlist.Memberlist, a wire.Alive) {
	Engine(m).Step(func(c *swim.Machine, now time.Time) { c.Alive(now, &a) })
}

// Parts returns the parts of a node. Some reactions cannot be seen from outside,
// for example broadcasts that no member is there to receive.
func Parts(m *memberlist.Memberlist) inspect.Parts[memberlist.Config] { return inspect.Node(m) }

// Engine returns the engine of a node.
func Engine(m *memberlist.Memberlist) *engine.Engine { return Parts(m).Engine }

// Streams returns the server for the streams of a node.
func Streams(m *memberlist.Memberlist) *stream.Server { return Parts(m).Streams }

// Syncer returns the part of a node that does push/pulls.
func Syncer(m *memberlist.Memberlist) *statesync.Syncer { return Parts(m).Syncer }

// Metrics returns what a node uses to record metrics.
func Metrics(m *memberlist.Memberlist) *telemetry.Recorder {
	return Parts(m).Metrics
}

// Log returns the logger of a node.
func Log(m *memberlist.Memberlist) *slog.Logger { return Parts(m).Log }

// Conf returns the configuration of a node, with defaults.
func Conf(m *memberlist.Memberlist) *memberlist.Config { return Parts(m).Config }

// Self returns the identity that a node announces.
func Self(m *memberlist.Memberlist) (self swim.Member) {
	Engine(m).View(func(c *swim.Machine) { self = c.Self() })
	return self
}

// Addr is a net.Addr with this text.
type Addr string

// Network returns "test".
func (Addr) Network() string { return "test" }

func (a Addr) String() string { return string(a) }

// AddrOf returns the address of a transport.
func AddrOf(tr *memberlist.MockTransport) netip.AddrPort {
	ip, port, err := tr.FinalAdvertiseAddr("", 0)
	if err != nil {
		panic(err)
	}
	addr, _ := netip.AddrFromSlice(ip)
	return netip.AddrPortFrom(addr, uint16(port))
}

// MessageRecorder records the messages that NotifyMsg receives.
type MessageRecorder struct {
	mu       sync.Mutex
	messages [][]byte
}

func (i *MessageRecorder) add(b []byte) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.messages = append(i.messages, b)
}

// Take waits until all sent messages are delivered. It returns the messages
// that were delivered since the last call.
func (i *MessageRecorder) Take() [][]byte {
	synctest.Wait()
	i.mu.Lock()
	defer i.mu.Unlock()
	all := i.messages
	i.messages = nil
	return all
}

// Install sets the Delegate of a Config.
func (i *MessageRecorder) Install(c *memberlist.Config) { c.Delegate = &App{Msg: i.add} }

// WantNoSuspicion waits for a minute and checks that no probe fails and no
// member is suspected.
func (env *Env) WantNoSuspicion(log *LogRecorder, nodes []*memberlist.Memberlist) {
	env.T.Helper()
	time.Sleep(time.Minute)
	for _, message := range []string{"probe failed", "member suspected", "refuting a suspicion", "member failed"} {
		for _, rec := range log.Matching(message) {
			env.T.Errorf("%s: %s", message, Attr(rec, "member"))
		}
	}
	for _, m := range nodes {
		if score := m.GetHealthScore(); score != 0 {
			env.T.Errorf("%s has health %d", m.LocalNode().Name, score)
		}
	}
}

// DelayWrites delays each packet that a node sends while slow is true. Some
// custom transports are that slow, because they open a connection for each
// packet.
func DelayWrites(slow *atomic.Bool, delay time.Duration) func(*memberlist.Config) {
	return Intercept(&Interceptor{Write: func([]byte, memberlist.Address) error {
		if slow.Load() {
			time.Sleep(delay)
		}
		return nil
	}})
}

// SafeBuffer is a buffer that is safe for concurrent use.
type SafeBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (s *SafeBuffer) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.buf.Write(b)
}

func (s *SafeBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.buf.String()
}

// FindMember returns the member with the given name from m.Members, or nil.
func FindMember(m *memberlist.Memberlist, name string) *memberlist.Node {
	for _, n := range m.Members() {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// IsBusy reports whether an error is the busy reply of another node.
func IsBusy(err error) bool {
	var remote *memberlist.RemoteError
	return stream.IsBusy(err) || errors.As(err, &remote) && remote.Text == string(wire.Busy)
}

// ErrorOf returns the error of a call that also returns a value.
func ErrorOf[T any](_ T, err error) error { return err }

// PanicValue returns the value with which f panics, or nil.
func PanicValue(f func()) (what any) {
	defer func() { what = recover() }()
	f()
	return nil
}

// StringRecorder is a list of strings that is safe for concurrent use.
type StringRecorder struct {
	mu  sync.Mutex
	all []string
}

// Add appends a string.
func (s *StringRecorder) Add(what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, what)
}

// Sorted returns all strings in alphabetical order.
func (s *StringRecorder) Sorted() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.Sorted(slices.Values(s.all))
	return strings.Join(all, ", ")
}

// MemberState returns the state and incarnation of a member in the table of m.
// The state is "" if the name is unknown.
func MemberState(m *memberlist.Memberlist, name string) (state string, incarnation uint32) {
	Engine(m).View(func(c *swim.Machine) {
		if row, ok := c.Lookup(name); ok {
			state, incarnation = row.State.String(), row.Incarnation
		}
	})
	return state, incarnation
}
