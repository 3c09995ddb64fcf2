package statesync_test

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/readiness"
	"github.com/memberlist/memberlist/internal/core/statesync"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// A rig is the Syncer of the node "m", which does nothing by itself. The test
// controls its readiness, and plays the other nodes.
type rig struct {
	*statesync.Syncer
	t     *testing.T
	env   *Env
	node  *Memberlist
	app   *App // also records each dial
	log   *LogRecorder
	ready *testReadiness
	peer  *peer // named "p"
}

// withRig runs f as a subtest, in virtual time.
func withRig(t *testing.T, name string, f func(*testing.T, *rig), tweaks ...func(*Config)) {
	t.Run(name, func(t *testing.T) {
		InVirtualTime(t, func(t *testing.T, env *Env) { f(t, newRig(env, "m", tweaks...)) })
	})
}

func newRig(env *Env, name string, tweaks ...func(*Config)) *rig {
	r := &rig{t: env.T, env: env, log: &LogRecorder{Level: AllLevels}}
	r.app = &App{State: func(bool) []byte { return []byte("ours") }}
	dials := &Interceptor{Dial: func(Address, time.Duration) (net.Conn, bool, error) {
		r.app.Record("dial")
		return nil, false, nil
	}}
	install := func(c *Config) { c.Delegate, c.Events, c.EnableCompression = r.app, r.app, false }
	r.node = env.Create(name, append([]func(*Config){NoTimers, r.log.Install, Intercept(dials), install}, tweaks...)...)
	if err := r.node.WaitReady(env.T.Context()); err != nil { // from now on, it asks no member for the state
		env.T.Fatal(err)
	}
	r.ready = &testReadiness{machine: readiness.New(time.Now().Add(-time.Hour), false)}
	r.Syncer = Syncer(r.node)
	r.Readiness = r.ready
	r.peer = r.newPeer("p")
	r.app.Reset()
	return r
}

func noDelegate(c *Config) { c.Delegate = nil }

// mergeDelegate and aliveDelegate make the rig's App these delegates, too.
func mergeDelegate(c *Config) { c.Merge = c.Events.(*App) }
func aliveDelegate(c *Config) { c.Alive = c.Events.(*App) }

var errUnwanted = errors.New("unwanted")

// refuseMerges needs mergeDelegate.
func (r *rig) refuseMerges() {
	r.app.Set(func() { r.app.Merge = func([]*Node) error { return errUnwanted } })
}

// slowState makes LocalState take d.
func (r *rig) slowState(d time.Duration) {
	r.app.Set(func() { r.app.State = func(bool) []byte { r.sleep(d); return []byte("ours") } })
}

// sleep is time.Sleep, but ends with the test.
func (r *rig) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-r.t.Context().Done():
	}
}

func (r *rig) self() swim.Peer { return swim.Peer{Name: r.Name, Addr: Self(r.node).Addr} }

// join joins a peer, which must succeed.
func (r *rig) join(p *peer) {
	r.t.Helper()
	if err := r.Join(r.t.Context(), p.Peer, nil); err != nil {
		r.t.Fatal(err)
	}
}

// answer returns the node's response to a request, or nil if it sends none.
func (r *rig) answer(request *wire.State) *wire.State {
	return readState(wire.NewStreamReader(bytes.NewReader(r.peer.Request(r.node, request.Append(nil))), nil))
}

func (r *rig) wantCalls(want string, prefixes ...string) {
	r.t.Helper()
	synctest.Wait()
	if got := r.app.RecordedCalls(prefixes...); got != want {
		r.t.Errorf("the calls are %q, want %q", got, want)
	}
}

// testReadiness is a readiness.Machine that is reviewed only by the test.
type testReadiness struct {
	mu      sync.Mutex
	machine *readiness.Machine
	said    readiness.Answer // replaces the Machine's answer, unless it is zero
}

func (r *testReadiness) Inform(f func(*readiness.Machine, time.Time)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r.machine, time.Now())
}

func (r *testReadiness) Answer() readiness.Answer {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.said.Holding != readiness.Silent {
		return r.said
	}
	return r.machine.Answer(time.Now())
}

func (r *testReadiness) IsJoining() (bool, <-chan struct{}) { return false, nil }

func (r *testReadiness) say(a readiness.Answer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.said = a
}

// A peer answers push/pulls as the test says. At first, it is a holder with the
// state "theirs".
type peer struct {
	*FakeNode
	Peer swim.Peer

	mu       sync.Mutex
	respond  func(net.Conn) // the stream is closed afterwards
	requests []*wire.State
}

func (r *rig) newPeer(name string) *peer {
	p := &peer{FakeNode: r.env.FakeNode(name)}
	p.Peer = swim.Peer{Name: name, Addr: AddrOf(p.MockTransport)}
	p.sends(p.state("theirs", 0))
	go func() {
		for {
			select {
			case conn := <-p.StreamCh():
				if conn == nil {
					return
				}
				go p.serve(conn)
			case <-r.t.Context().Done():
				return
			}
		}
	}()
	return p
}

func (p *peer) serve(conn net.Conn) {
	defer conn.Close()
	request := readState(wire.NewStreamReader(conn, nil))
	if request == nil {
		return
	}
	p.mu.Lock()
	p.requests = append(p.requests, request)
	respond := p.respond
	p.mu.Unlock()
	respond(conn)
}

// readState returns the next message, or nil if that is no push/pull.
func readState(in *wire.StreamReader) *wire.State {
	if kind, _, err := in.Next(wire.StreamFrame{}); err != nil || kind != wire.TypePushPull {
		return nil
	}
	state, _ := in.PushPull()
	return state
}

// state returns a message whose only member is the peer.
func (p *peer) state(user string, features wire.Features) *wire.State {
	return &wire.State{Rows: []wire.Row{p.Row(1)}, User: []byte(user), Features: stream.OwnFeatures | features}
}

// joinRequest is state for a join.
func (p *peer) joinRequest(user string, features wire.Features) *wire.State {
	request := p.state(user, features)
	request.Join = true
	return request
}

func (p *peer) does(respond func(net.Conn)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.respond = respond
}

func (p *peer) sends(response Message) {
	p.does(func(conn net.Conn) { conn.Write(response.Append(nil)) })
}

func (p *peer) refuses(why wire.Refusal) { p.sends(&wire.ErrorReply{Error: string(why)}) }

// breaksOff makes the peer close each stream before the last byte of its state.
func (p *peer) breaksOff() {
	response := p.state("theirs", 0).Append(nil)
	p.does(func(conn net.Conn) { conn.Write(response[:len(response)-1]) })
}

// got returns the requests so far.
func (p *peer) got() []*wire.State {
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.requests)
}
