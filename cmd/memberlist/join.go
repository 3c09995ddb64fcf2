package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"os/signal"
	"regexp"
	"syscall"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// maxBytes lets the visitor hold a whole map, whatever limit the members have.
// It leaves room for the multiples that the store computes.
const maxBytes = math.MaxInt / 4

// visitorName returns a new name for the visitor of a command.
func visitorName(command string) string { return "memberlist-" + command + "-" + rand.Text()[:8] }

// visitorNames matches the results of visitorName. A node lists a member that has
// left without its status, so only the name shows that it was a visitor.
var visitorNames = regexp.MustCompile(`^memberlist-[a-z]+-[A-Z2-7]{8}$`)

// joinCluster starts a visitor that is named after the command.
func joinCluster(ctx context.Context, r *request) (*cluster.Node, error) {
	members, err := r.fetch(ctx) // its errors name the cause
	if r.command == "keys" && errors.Is(err, wire.ErrNotSealed) {
		// The hint of fetch is to omit -key-file, which this command needs.
		return nil, errors.New("the node does not encrypt its messages: it has no key, or GossipVerifyOutgoing is off")
	}
	if err != nil {
		return nil, err
	}
	seed, _, err := r.hostPort()
	if err != nil {
		return nil, err
	}
	conf := r.conf
	conf.Name, conf.LogOutput = visitorName(r.command), io.Discard
	conf.BindPort, conf.AdvertisePort, conf.AdvertiseAddr = 0, 0, localAddr(members)
	node := cluster.New(conf, cluster.Options{
		Seeds: discover.Static(seed), BootstrapTimeout: r.timeout, MinMembers: 2, Visitor: true, MaxBytes: maxBytes,
	})
	return node, node.Start(ctx)
}

// asVisitor makes sure that a command's visitor leaves, or the members would
// report a crash. Until then it catches signals, and holds back the output: a
// pager would keep the visitor in the cluster, and a pipe into head would kill it
// with SIGPIPE.
func asVisitor(run func(context.Context, *request) error) func(context.Context, *request) error {
	return func(ctx context.Context, r *request) error {
		out, held := r.out, new(bytes.Buffer)
		r.out = held
		ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		err := run(ctx, r)
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("interrupted: %w", err)
		}
		r.close()
		stop()
		_, printErr := held.WriteTo(out)
		return errors.Join(err, printErr)
	}
}

// localAddr returns the address from which this host reaches the members, or
// "". It may differ from the one that reaches the seed, such as "localhost".
func localAddr(members []*memberlist.Node) (addr string) {
	for _, m := range members {
		conn, err := net.Dial("udp", m.Address()) // only selects the route
		if err != nil {
			continue
		}
		ip := conn.LocalAddr().(*net.UDPAddr).IP
		conn.Close()
		addr = ip.String()
		if !ip.IsLoopback() && m.State == memberlist.StateAlive {
			break
		}
	}
	return addr
}
