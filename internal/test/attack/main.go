// Command attack sends malformed and forged packets and streams to a memberlist
// node over loopback: the test vectors in testdata, inputs that fuzzing has
// found, and random mutations of both. By default it starts a node and a peer
// that pings it, sends the traffic from another process, and reports whether the
// node kept answering. With -target it only sends traffic to that address.
//
//	go run ./internal/test/attack -for 10m -found "$(go env GOCACHE)/fuzz"
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"time"
)

// settings are the values of the command-line flags.
type settings struct {
	target, root, found string
	span                time.Duration
	rate, maxMembers    int
	seed                uint64
}

func main() {
	var s settings
	flag.StringVar(&s.target, "target", "", "loopback `address` to attack; by default a node is started")
	flag.StringVar(&s.root, "root", ".", "`folder` with a checkout of the module")
	flag.StringVar(&s.found, "found", "", "`folder` with additional fuzzing corpora")
	flag.DurationVar(&s.span, "for", 10*time.Second, "duration of the attack")
	flag.IntVar(&s.rate, "rate", 2000, "inputs per second")
	flag.Uint64Var(&s.seed, "seed", 1, "seed for random mutations")
	flag.IntVar(&s.maxMembers, "max-members", 0, "MaxMembers of the node that is started")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	run := runAttack
	if s.target != "" {
		run = sendTraffic
	}
	if err := run(ctx, s); err != nil {
		fmt.Fprintln(os.Stderr, "attack:", err)
		os.Exit(1)
	}
}

// runAttack starts a node, attacks it from another process, and prints the
// results. The other process runs this executable with -target.
func runAttack(ctx context.Context, s settings) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	r := attackRun{span: s.span, maxMembers: s.maxMembers, command: func(ctx context.Context, target netip.AddrPort) *exec.Cmd {
		cmd := exec.CommandContext(ctx, self, "-target", target.String(), "-root", s.root, "-found", s.found, "-for", s.span.String(),
			"-rate", strconv.Itoa(s.rate), "-seed", strconv.FormatUint(s.seed, 10))
		cmd.Stderr = os.Stderr
		return cmd
	}}
	o, err := r.run(ctx)
	fmt.Printf("sent: %d packets and %d streams, %d MiB; replies on %d streams\n", o.Packets, o.Streams, o.Bytes>>20, o.Answers)
	fmt.Printf("pings: %d of %d answered, slowest %v, longest time without an answer %v\n", o.answered, o.pings, o.maxRTT, o.maxGap)
	fmt.Printf("after the attack: %d members, %d additional goroutines, heap %d KiB\n", o.members, o.goroutines, o.heapKiB)
	return err
}

// sendTraffic attacks the node at s.target and prints a Sent as JSON.
func sendTraffic(ctx context.Context, s settings) error {
	target, err := netip.ParseAddrPort(s.target)
	if err != nil {
		return err
	}
	var moreFolders []string
	if s.found != "" {
		moreFolders = append(moreFolders, s.found)
	}
	corpus, err := Load(s.root, moreFolders...)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, s.span)
	defer cancel()
	sent, err := Send(ctx, corpus, Options{Target: target, Seed: s.seed, Rate: s.rate})
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(sent)
}
