package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/vivaldi"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/address"
)

// pingsPerWait is the number of pings that are sent while no ack arrives, so
// that a lost packet is no failure.
const pingsPerWait = 4

// pingPadding is the source node in a ping. It makes the ping longer than its
// ack, which may contain a payload. Without encryption, a node does not send an
// ack that is longer than the ping: see SECURITY.md.
var pingPadding = strings.Repeat("-", 512)

// errNoAnswer means that a node did not answer a ping in time.
var errNoAnswer = errors.New("no answer")

// ping prints the round-trip time to a node.
func ping(ctx context.Context, r *request) error {
	addr, name, err := r.hostPort()
	if err != nil {
		return err
	}
	if len(r.args) > 1 {
		if name != "" && r.args[1] != "" && name != r.args[1] {
			return fmt.Errorf("ping has two names for the node: %.100q and %.100q", name, r.args[1])
		}
		name = cmp.Or(r.args[1], name)
	}
	p, err := r.pinger()
	if err != nil {
		return err
	}
	answer, err := p.ping(ctx, addr, name, r.timeout)
	if err != nil {
		return withHint(fmt.Errorf("ping %s: %w", r.args[0], err), r.pingHint(ctx, name, err))
	}
	if r.json {
		return printJSON(r.out, map[string]any{"address": r.args[0], "rtt_ns": answer.rtt})
	}
	_, err = fmt.Fprintln(r.out, answer.rtt.Round(time.Microsecond))
	return err
}

// pingHint explains a failed ping. Silence shows nothing, so it asks the node
// over TCP.
func (r *request) pingHint(ctx context.Context, name string, failed error) string {
	if !errors.Is(failed, errNoAnswer) || ctx.Err() != nil {
		return ""
	}
	if _, err := r.fetch(ctx); err != nil {
		return "Over TCP: " + err.Error()
	}
	if addr, _, _ := r.hostPort(); name != "" {
		if _, err := r.pings.ping(ctx, addr, "", min(r.timeout, maxDiagnosisTime)); err == nil {
			return "The node has another name."
		}
	}
	return "The node answers over TCP, so UDP is blocked between this host and it."
}

// pinger sends pings and receives their acks. It is safe for concurrent use.
type pinger struct {
	frame wire.Frame
	keys  []*wire.Key
	send  func(packet []byte, to netip.AddrPort) error
	// connects is set if the first packet to a node waits for a connection.
	connects bool

	mu      sync.Mutex
	waiting map[uint32]sentPing // by sequence number
}

// sentPing is a ping that waits for its ack.
type sentPing struct {
	at       time.Time
	answered chan<- answer
}

// answer is the result of a ping.
type answer struct {
	rtt        time.Duration
	coordinate vivaldi.Coordinate // the zero value if the node has none
}

// pinger returns the pinger of a request, and starts it at the first call.
func (r *request) pinger() (*pinger, error) {
	if r.pings != nil {
		return r.pings, nil
	}
	keys, err := wireKeys(r.conf.Keyring)
	if err := errors.Join(err, r.openTransport()); err != nil {
		return nil, err
	}
	p := &pinger{frame: wire.Frame{Label: r.conf.Label, SealVersion: 1}, keys: keys, waiting: make(map[uint32]sentPing)}
	if len(keys) > 0 {
		p.frame.Key = keys[0]
	}
	if r.conf.Transport != nil {
		r.atEnd(p.useTransport(r.conf.Transport))
	} else {
		// The socket is not connected, because a host with several addresses
		// may answer from another one (RFC 1122, section 4.1.3.5).
		conn, err := net.ListenUDP("udp", nil)
		if err != nil {
			return nil, err
		}
		r.atEnd(p.useSocket(conn))
	}
	r.pings = p
	return p, nil
}

func (p *pinger) useSocket(conn *net.UDPConn) (stop func()) {
	p.send = func(packet []byte, to netip.AddrPort) error {
		_, err := conn.WriteToUDPAddrPort(packet, to)
		return err
	}
	go func() {
		buf := make([]byte, math.MaxUint16) // the longest datagram
		for {
			n, err := conn.Read(buf)
			if errors.Is(err, net.ErrClosed) {
				return
			}
			p.receive(buf[:n])
		}
	}()
	return func() { conn.Close() }
}

func (p *pinger) useTransport(t memberlist.Transport) (stop func()) {
	p.connects = true
	p.send = func(packet []byte, to netip.AddrPort) error {
		_, err := t.WriteTo(packet, to.String())
		return err
	}
	done := make(chan struct{})
	go func() {
		for {
			select {
			case packet := <-t.PacketCh():
				p.receive(packet.Buf)
			case <-done:
				return
			}
		}
	}()
	return func() { close(done) }
}

// receive handles the acks in a packet, and ignores everything else.
func (p *pinger) receive(packet []byte) {
	now := time.Now()
	opener := wire.Opener{Label: p.frame.Label, Verify: len(p.keys) > 0}
	opened, _ := opener.Open(packet, p.keys)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range opened.Messages {
		var ack wire.Ack
		if m.Type != wire.TypeAck || ack.Decode(m.Body) != nil {
			continue
		}
		if sent, ok := p.waiting[ack.SeqNo]; ok {
			coordinate, _ := vivaldi.Parse(ack.Coordinate)
			select {
			case sent.answered <- answer{now.Sub(sent.at), coordinate}:
			default: // another ping was answered first
			}
		}
	}
}

// ping pings the node at addr, "host:port". A node
// answers only pings with its own name or without a name.
func (p *pinger) ping(ctx context.Context, addr, name string, wait time.Duration) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	targets, err := resolve(ctx, addr)
	if err != nil {
		return answer{}, err
	}
	first, err := p.firstAck(ctx, targets, name, wait/pingsPerWait)
	if err == nil && p.connects {
		if second, err := p.firstAck(ctx, targets, name, wait/pingsPerWait); err == nil {
			return second, nil
		}
	}
	return first, err
}

// firstAck pings all addresses of a host at intervals, until one answers.
func (p *pinger) firstAck(ctx context.Context, targets []netip.AddrPort, name string, interval time.Duration) (answer, error) {
	answered := make(chan answer, 1)
	for {
		var errs []error
		for _, to := range targets {
			forget, err := p.sendPing(to, name, answered)
			defer forget()
			if err != nil {
				errs = append(errs, err)
			}
		}
		if len(errs) == len(targets) {
			return answer{}, errors.Join(errs...)
		}
		select {
		case a := <-answered:
			return a, nil
		case <-ctx.Done():
			return answer{}, errNoAnswer
		case <-time.After(interval):
		}
	}
}

// sendPing sends one ping, whose ack is awaited until forget is called.
func (p *pinger) sendPing(to netip.AddrPort, name string, answered chan<- answer) (forget func(), err error) {
	var nonce wire.Nonce
	_, _ = rand.Read(nonce[:])               // never returns an error
	seq := binary.BigEndian.Uint32(nonce[:]) // as good a random number as any
	msg := wire.Ping{SeqNo: seq, Node: name, SourceNode: pingPadding}
	packet, err := p.frame.AppendPacket(nil, &nonce, [][]byte{msg.Append(nil)})
	if err == nil {
		p.mu.Lock()
		p.waiting[seq] = sentPing{time.Now(), answered}
		p.mu.Unlock()
		err = p.send(packet, to)
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.waiting, seq)
	}, err
}

// resolve returns all addresses of "host:port".
func resolve(ctx context.Context, addr string) ([]netip.AddrPort, error) {
	if literal, err := address.Parse(addr); err == nil {
		return []netip.AddrPort{literal}, nil
	}
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	port, err := net.DefaultResolver.LookupPort(ctx, "udp", service)
	if err != nil {
		return nil, err
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	var targets []netip.AddrPort
	for _, ip := range ips {
		targets = append(targets, address.Canonical(netip.AddrPortFrom(ip, uint16(port))))
	}
	return targets, err
}

// wireKeys converts encryption keys for package wire.
func wireKeys(ring *memberlist.Keyring) (keys []*wire.Key, err error) {
	for _, raw := range ring.GetKeys() {
		key, err := wire.NewKey(raw)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}
