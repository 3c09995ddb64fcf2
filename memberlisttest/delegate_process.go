package memberlisttest

// This file has one process of the program under TestDelegate: its start, its end, and
// each call of it. After a call, the process's goroutines finish what they can do at
// that instant.

import (
	"bytes"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/inspect"
	"github.com/memberlist/memberlist/internal/core/tap"
)

// A process is a Replica with its name, and the messages that it has sent.
type process struct {
	Replica
	name     string
	watchdog *watchdog
	node     inspect.Parts[memberlist.Config]
	cleanUp  func() // ends the t that start has got

	waiting   []tap.Message // sent, and not yet taken
	mayBeLate bool          // the latest write has sent nothing yet
	relayed   bodySet       // the large broadcasts that its node has passed on

	state, stateCopy []byte // the latest result of LocalState
}

// startProcess calls start in a subtest of t, which lasts until the process stops. So
// a restart releases files and locks, as the end of a real process does.
//
// A bubble's own t has no subtests, so t is the one outside. The subtest's goroutine
// belongs to the bubble all the same, as its cleanups require.
func startProcess(t *testing.T, situation string, w *watchdog, start startFunc, conf *memberlist.Config) *process {
	p := &process{name: conf.Name, watchdog: w, relayed: make(bodySet)}
	started, stopped, ended := make(chan struct{}), make(chan struct{}), make(chan struct{})
	p.cleanUp = func() {
		close(stopped)
		<-ended
	}
	go func() {
		defer close(ended)
		t.Run(situation+"/"+p.name, func(t *testing.T) {
			p.Replica = start(t, conf)
			close(started)
			<-stopped
		})
	}()
	p.call("start", func() {
		select {
		case <-started:
		case <-ended: // start has failed or skipped its test, or -run has left it out
			runtime.Goexit()
		}
	})
	return p
}

func (p *process) stop() {
	if p.List != nil {
		p.call("Shutdown", func() { _ = p.List.Shutdown() }) // the transport cannot fail
	}
	p.call("a cleanup", p.cleanUp)
}

func (p *process) call(what string, f func()) { p.watchdog.call(what, p.name, f) }

func (p *process) read() (text string) {
	p.call("Read", func() { text = p.Read() })
	return text
}

// write makes a write, and reports whether p reads a change.
func (p *process) write(c choices) (hasChanged bool) {
	before := p.read()
	collect(p)
	p.call("Write", func() { p.checkWrite(p.Write(c.rand())) })
	synctest.Wait()
	p.mayBeLate = !collect(p)
	return p.read() != before
}

func (p *process) checkWrite(err error) {
	if err != nil {
		p.watchdog.fail(writeFailed, "on "+p.name+": "+quote(err.Error()))
	}
}

// receive delivers messages. The node passes a large broadcast on by itself.
func (p *process) receive(msgs ...tap.Message) {
	for _, msg := range msgs {
		p.call("NotifyMsg", func() { p.List.Delegate().NotifyMsg(bytes.Clone(msg.Body)) })
		if p.isLarge(msg) {
			p.waiting = append(p.waiting, p.relayed.add([]tap.Message{msg})...)
		}
	}
	synctest.Wait()
}

// observe delivers messages, and reports whether p reads a change at once.
func (p *process) observe(msgs []tap.Message) (hasChanged bool) {
	before := p.read()
	p.receive(msgs...)
	return p.read() != before
}

// handle delivers messages, and waits until p has forwarded them. They are new if it
// does, or reads a change.
func (p *process) handle(msgs []tap.Message) (areNew bool) {
	collect(p)
	hasChanged := p.observe(msgs)
	return soon(func() bool { return collect(p) }) || hasChanged
}

func (p *process) isLarge(msg tap.Message) bool {
	return msg.IsQueued && p.node.Bulk != nil && len(msg.Body) > p.node.Packets.MaxUserMessage()
}

// localState returns a state that nobody modifies.
func (p *process) localState(join bool) []byte {
	var state []byte
	p.call("LocalState", func() { state = p.List.Delegate().LocalState(join) })
	if !bytes.Equal(p.state, p.stateCopy) {
		p.watchdog.fail(reusedBuffer, contrast(p.name+" returned", string(p.stateCopy), "which became", string(p.state)))
	}
	p.state, p.stateCopy = state, bytes.Clone(state)
	return p.stateCopy
}

// merge delivers a state. Like a node, it skips an empty one.
func (p *process) merge(state []byte, join bool) {
	if len(state) > 0 {
		p.call("MergeRemoteState", func() { p.List.Delegate().MergeRemoteState(bytes.Clone(state), join) })
	}
	synctest.Wait()
}

// take removes and returns the waiting messages.
func (p *process) take() (msgs []tap.Message) {
	collect(p)
	msgs, p.waiting = p.waiting, nil
	return msgs
}

// collect adds what the programs have sent since the previous call to their waiting
// messages, and reports whether there was any.
func collect(all ...*process) (hasSent bool) {
	for _, p := range all {
		p.node.Tap.Drain()
		p.List.PollBroadcasts()
	}
	synctest.Wait()
	for _, p := range all {
		p.node.Tap.Hold()
		sent, isEndless := p.node.Tap.Take()
		if isEndless {
			p.watchdog.fail(endlessQueue, p.name+" returned "+bodies(sent...))
		}
		p.waiting, hasSent = append(p.waiting, sent...), hasSent || len(sent) > 0
	}
	return hasSent
}
