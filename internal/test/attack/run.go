package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/test/cputime"
)

// attackRun runs an attack on a node while a peer pings it.
type attackRun struct {
	span       time.Duration
	maxMembers int
	key        []byte // nil disables encryption
	// command returns the command of the process that attacks target. At
	// the end this process must print a Sent as JSON.
	command func(ctx context.Context, target netip.AddrPort) *exec.Cmd
}

// outcome is the result of a run.
type outcome struct {
	Sent
	pings, answered int
	maxRTT          time.Duration // longest round-trip time
	maxGap          time.Duration // longest time between two answers; a ping is sent every 50 ms
	members         int           // number of members after the attack, most of them forged
	goroutines      int           // number of goroutines started during the attack and still running
	heapKiB         uint64        // heap size after the attack
	maxDelay        time.Duration // result of cputime.WatchDelay
}

// settleTime is the time between the end of the attack and the measurements.
// The streams that are still open end in this time.
const settleTime = time.Second

// run starts two nodes and attacks one of them, while the other one pings it.
// It returns an error if the attacking process failed or if the attacked node
// did not stay available.
func (s *attackRun) run(ctx context.Context) (o outcome, err error) {
	node, target, err := s.node("target")
	if err != nil {
		return o, err
	}
	defer node.Shutdown()
	peer, _, err := s.node("peer")
	if err != nil {
		return o, err
	}
	defer peer.Shutdown()
	if _, err := peer.Join([]string{target.String()}); err != nil {
		return o, err
	}
	goroutinesBefore := runtime.NumGoroutine()
	ctx, cancel := context.WithTimeout(ctx, s.span+time.Minute)
	defer cancel()
	attacker := s.command(ctx, target)
	stdout, err := attacker.StdoutPipe()
	if err != nil {
		return o, err
	}
	if err := attacker.Start(); err != nil {
		return o, err
	}
	ended := make(chan error, 1)
	go func() {
		text, err := io.ReadAll(stdout)
		ended <- errors.Join(err, json.Unmarshal(text, &o.Sent), attacker.Wait())
	}()
	maxDelay := cputime.WatchDelay()
	err = o.watch(peer, target, ended)
	o.maxDelay = maxDelay()
	time.Sleep(settleTime)
	o.measure(node, goroutinesBefore)
	return o, errors.Join(err, o.check(node))
}

// watch pings the node until the attacking process has ended, and records the
// results.
func (o *outcome) watch(peer *memberlist.Memberlist, target netip.AddrPort, ended <-chan error) error {
	ticker := time.NewTicker(50 * time.Millisecond)
	defer ticker.Stop()
	for lastAnswer := time.Now(); ; {
		o.pings++
		rtt, err := peer.Ping("target", net.UDPAddrFromAddrPort(target))
		o.maxGap = max(o.maxGap, time.Since(lastAnswer))
		if err == nil {
			o.answered++
			o.maxRTT = max(o.maxRTT, rtt)
			lastAnswer = time.Now()
		}
		select {
		case err := <-ended:
			return err
		case <-ticker.C:
		}
	}
}

// measure records the state of the node after the attack. goroutinesBefore is
// the number of goroutines before the attack.
func (o *outcome) measure(node *memberlist.Memberlist, goroutinesBefore int) {
	o.members = node.NumMembers()
	o.goroutines = runtime.NumGoroutine() - goroutinesBefore
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	o.heapKiB = stats.HeapAlloc >> 10
}

// check returns an error if the node did not stay available. If the computer
// was busy, the limits are less strict. An unavailable node still exceeds them,
// because it answers hardly any pings.
func (o *outcome) check(node *memberlist.Memberlist) error {
	gapLimit, minAnswers := 2*time.Second, o.pings*9/10
	if o.maxDelay > 100*time.Millisecond { // the computer was busy
		gapLimit, minAnswers = gapLimit+10*o.maxDelay, o.pings/2
	}
	switch {
	case o.Packets == 0 || o.Streams == 0:
		return errors.New("nothing was sent")
	case o.maxGap > gapLimit:
		return fmt.Errorf("no ping was answered for %v", o.maxGap)
	case o.answered < minAnswers:
		return fmt.Errorf("only %d of %d pings were answered", o.answered, o.pings)
	case node.LocalNode().State != memberlist.StateAlive:
		return errors.New("the node considers itself dead")
	}
	return nil
}

// node starts a node on loopback.
func (s *attackRun) node(name string) (*memberlist.Memberlist, netip.AddrPort, error) {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort = name, "127.0.0.1", 0
	conf.SecretKey, conf.MaxMembers, conf.LogOutput = s.key, s.maxMembers, io.Discard
	m, err := memberlist.Create(conf)
	if err != nil {
		return nil, netip.AddrPort{}, err
	}
	at, err := netip.ParseAddrPort(m.LocalNode().Address())
	return m, at, err
}
