package tcptransport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/sockets"
	"github.com/memberlist/memberlist/internal/util/address"
	"github.com/memberlist/memberlist/internal/util/errno"
	"github.com/memberlist/memberlist/internal/util/logging"
)

const (
	// maxPacket is the maximum length of a packet in bytes. The length is sent
	// in two bytes.
	maxPacket = 65535
	// packetBacklog is the capacity of PacketCh. While PacketCh is full, the
	// transport does not read packets from its connections. TCP then slows the
	// senders down, so the channel only has to bridge short delays.
	packetBacklog = 256
	// maxPending is the maximum length of Transport.pending. If there are more
	// connections, the oldest is closed. So clients that connect and stay
	// silent hold a limited number of sockets, while hundreds of members can
	// still connect at once.
	maxPending = 1024
	// handshakeTimeout is how long an accepted connection may take for the TLS
	// handshake and the preamble. It is the default TLSHandshakeTimeout of
	// net/http.
	handshakeTimeout = 10 * time.Second
)

// Config is the configuration of a Transport. If neither certificate files nor
// TLS is set, connections are neither encrypted nor authenticated.
type Config struct {
	// BindAddr is the IP address or host name to listen on. Empty means all
	// addresses.
	BindAddr string

	// BindPort is the TCP port to listen on. 0 means any free port; see
	// Transport.Port.
	BindPort int

	// CertFile, KeyFile and CAFile are the names of PEM or DER files. They
	// contain the certificate of this node, its private key without a
	// passphrase, and the certificates of the authorities that have signed the
	// certificates of the members. The files are read again when they change;
	// new connections use the new contents. If the new contents are invalid, the
	// old ones remain in use.
	CertFile, KeyFile, CAFile string

	// TLS is used instead of the files, for example with certificates from
	// SPIFFE. The same configuration is used to open and to accept connections:
	//
	//   - Set Certificates, or both GetCertificate and GetClientCertificate.
	//   - Set both RootCAs and ClientCAs. With InsecureSkipVerify, set
	//     VerifyConnection or VerifyPeerCertificate instead.
	//   - If ServerName is set, the certificate of every member must contain it.
	//   - GetConfigForClient is not supported.
	TLS *tls.Config

	// VerifyNames requires that the certificate of a member contains the name
	// of the member as a DNS name. This cannot be checked if only the address
	// is known: pass "name/host:port" to Join instead of "host:port".
	VerifyNames bool

	// Slog receives warnings. nil means slog.Default().
	Slog *slog.Logger
}

// Transport sends packets and streams over one TCP port. It implements
// [memberlist.NodeAwareTransport], [memberlist.BoundTransport] and
// [memberlist.RejectingTransport]. All methods are safe for concurrent use.
type Transport struct {
	verifyNames bool
	tls         *credentials // nil without TLS
	listener    *net.TCPListener
	log         *logging.Limiter
	packets     chan *memberlist.Packet
	streams     chan net.Conn

	requestTimeout time.Duration // the constant, except in tests

	onRejected atomic.Pointer[func(from net.Addr, err error)] // called for each connection that this node rejects

	ctx    context.Context // done when Shutdown begins
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	mu         sync.Mutex
	advertised string // "ip:port", sent in the preamble of packet connections
	closed     bool
	pending    []net.Conn              // see addPending; oldest first
	queues     map[peerKey]*sendQueue  // packets that wait to be sent
	opening    map[peerKey]*opening    // packet connections that this node is opening
	requests   map[token]chan net.Conn // each receives a stream that this node has requested
	conns      map[*packetConn]struct{}
	byAddr     map[string]*packetConn // the latest packet connection to each address
}

var (
	_ memberlist.NodeAwareTransport = (*Transport)(nil)
	_ memberlist.BoundTransport     = (*Transport)(nil)
	_ memberlist.RejectingTransport = (*Transport)(nil)
)

// New listens on one TCP port for packets and streams.
//
// Memberlist.Shutdown also shuts down the Transport that was set in
// memberlist.Config. A Transport that no Memberlist uses must be shut down with
// Transport.Shutdown.
func New(conf Config) (*Transport, error) {
	log := conf.Slog
	if log == nil {
		log = slog.Default()
	}
	limiter := logging.NewLimiter(log)
	creds, err := newCredentials(&conf, limiter)
	if err != nil {
		return nil, fmt.Errorf("tcptransport: %w", err)
	}
	host, err := sockets.BindHost(conf.BindAddr)
	if err != nil {
		return nil, fmt.Errorf("tcptransport: bind address: %w", err)
	}
	addr, err := net.ResolveTCPAddr("tcp", net.JoinHostPort(host, strconv.Itoa(conf.BindPort)))
	if err != nil {
		return nil, fmt.Errorf("tcptransport: bind address: %w", err)
	}
	listener, err := net.ListenTCP("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("tcptransport: %w", err)
	}
	t := &Transport{
		verifyNames: conf.VerifyNames,
		tls:         creds,
		listener:    listener,
		log:         limiter,
		packets:     make(chan *memberlist.Packet, packetBacklog),
		streams:     make(chan net.Conn),
		queues:      make(map[peerKey]*sendQueue),
		opening:     make(map[peerKey]*opening),
		requests:    make(map[token]chan net.Conn),
		conns:       make(map[*packetConn]struct{}),
		byAddr:      make(map[string]*packetConn),
		advertised:  listener.Addr().String(),

		requestTimeout: requestTimeout,
	}
	if creds != nil {
		creds.onChange = t.verifyConns
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.tasks.Go(t.accept)
	return t, nil
}

// Port returns the TCP port that the transport listens on.
func (t *Transport) Port() int { return t.listener.Addr().(*net.TCPAddr).Port }

// FinalAdvertiseAddr returns ip and port if ip is not empty. If port is 0, it
// returns the port that the transport listens on.
//
// If ip is empty, it returns the address and port that the transport listens
// on. A transport that listens on all addresses returns the one that the system
// uses to reach other networks, or a loopback address if there is none.
func (t *Transport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	ip, err := sockets.BindHost(ip)
	if err != nil {
		return nil, 0, fmt.Errorf("advertise address: %w", err)
	}
	addr, err := t.advertiseAddr(ip)
	if err != nil {
		return nil, 0, fmt.Errorf("advertise address: %w", err)
	}
	if ip == "" || port == 0 {
		port = t.Port()
	}
	if port != t.Port() { // the default of memberlist.Config.AdvertisePort is 7946
		t.log.Warn("port", "AdvertisePort differs from the port of the transport, so other members reach this node only if the port is forwarded",
			slog.Int("advertise", port), slog.Int("bind", t.Port()))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advertised = netip.AddrPortFrom(addr, uint16(port)).String()
	return addr.AsSlice(), port, nil
}

// advertiseAddr returns the IP address for FinalAdvertiseAddr.
func (t *Transport) advertiseAddr(ip string) (netip.Addr, error) {
	if ip != "" {
		addr, err := address.ParseIP(ip)
		if err != nil {
			return addr, fmt.Errorf("%.100q is not an IP address", ip)
		}
		return addr, nil
	}
	if bound := t.BindAddr(); !bound.IsUnspecified() {
		return bound, nil
	}
	// Connecting a UDP socket sends nothing, but the system selects the local
	// address. The remote addresses are reserved for documentation (RFC 5737,
	// RFC 3849).
	for _, remote := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} {
		if conn, err := net.Dial("udp", remote); err == nil {
			defer conn.Close()
			return address.Of(conn.LocalAddr()).Addr(), nil
		}
	}
	t.log.Warn("loopback", "this host has no network address yet, advertising loopback")
	return netip.AddrFrom4([4]byte{127, 0, 0, 1}), nil
}

// BindAddr returns the address that the transport listens on. If these are all
// addresses of the host, Memberlist advertises another one when the host loses
// the current one.
func (t *Transport) BindAddr() netip.Addr {
	return address.Of(t.listener.Addr()).Addr()
}

// PacketCh returns the channel of received packets. It is never closed.
func (t *Transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh returns the channel of accepted streams. It is never closed.
func (t *Transport) StreamCh() <-chan net.Conn { return t.streams }

// dial connects to a member and sends the preamble. With TLS, both ends have
// authenticated each other when dial returns.
func (t *Transport) dial(ctx context.Context, to memberlist.Address, preamble []byte) (net.Conn, error) {
	// The peer sends packets to the IP address from which the connection comes.
	// So this must be the address that the transport listens on.
	var dialer net.Dialer
	bound := t.BindAddr()
	if !bound.IsUnspecified() {
		dialer.LocalAddr = &net.TCPAddr{IP: bound.AsSlice(), Zone: bound.Zone()}
	}
	conn, err := dialer.DialContext(ctx, "tcp", strings.TrimSpace(to.Addr))
	if bound.IsLoopback() && errno.Is(err, syscall.EINVAL, syscall.ENETUNREACH) {
		err = fmt.Errorf("this node listens only on %v, which other hosts cannot reach: %w", bound, err)
	}
	if err != nil {
		return nil, err
	}
	if t.tls != nil {
		key := t.keyOf(to)
		secure := tls.Client(conn, t.tls.client(key.addr, key.name))
		if err := secure.HandshakeContext(ctx); err != nil {
			conn.Close()
			return nil, fmt.Errorf("TLS handshake: %w", withCode(err))
		}
		conn = secure
	}
	if err := t.sendPreamble(ctx, conn, preamble); err != nil {
		conn.Close()
		if isCertificateAlert(err) { // in TLS 1.3, the server checks the certificate after the client's handshake has ended
			err = fmt.Errorf("TLS handshake: %w", withCode(err))
		}
		return nil, err
	}
	return conn, nil
}

// sendPreamble sends the preamble of a connection. With TLS, it also waits for
// the byte ready.
func (t *Transport) sendPreamble(ctx context.Context, conn net.Conn, preamble []byte) error {
	// When ctx is done, a deadline in the past interrupts the write and the
	// read.
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	_, err := conn.Write(preamble)
	if err == nil && t.tls != nil {
		_, err = io.ReadFull(conn, make([]byte, 1))
	}
	if interrupted := !stop(); interrupted && err == nil {
		err = ctx.Err()
	}
	return err
}

// accept accepts connections until the listener is closed.
func (t *Transport) accept() {
	var pause sockets.Backoff
	for {
		conn, err := t.listener.Accept()
		switch {
		case err == nil:
			pause = 0
			t.tasks.Go(func() { t.serve(conn) })
		case errors.Is(err, net.ErrClosed):
			return
		default: // usually too many open files
			t.log.WarnDropped("accept", "could not accept a connection", nil, err)
			if !pause.Wait(t.ctx.Done()) {
				return
			}
		}
	}
}

// serve completes the handshake of an accepted connection and reads its
// preamble. Then it reads packets from the connection or delivers it as a
// stream.
func (t *Transport) serve(conn net.Conn) {
	if !t.addPending(conn) {
		return
	}
	defer t.removePending(conn)
	conn.SetDeadline(time.Now().Add(handshakeTimeout))
	if t.tls != nil {
		secure := tls.Server(conn, t.tls.server())
		if err := secure.HandshakeContext(t.ctx); err != nil {
			conn.Close()
			t.logRejected(conn, err)
			return
		}
		conn = secure
	}
	head, err := readPreamble(conn)
	if err == nil && t.tls != nil && head.kind != kindPackets { // for packets, addAccepted sends ready
		_, err = conn.Write([]byte{ready})
	}
	if err != nil {
		conn.Close()
		t.logRejected(conn, err)
		return
	}
	conn.SetDeadline(time.Time{})
	switch head.kind {
	case kindPackets:
		ip := address.Of(conn.RemoteAddr()).Addr()
		if c := t.addAccepted(conn, netip.AddrPortFrom(ip, head.port)); c != nil {
			t.removePending(tcpConn(conn))
			t.receive(c)
		}
	case kindRequested:
		if opened := t.takeRequest(head.id); opened != nil {
			opened <- conn // to requestStream
		} else { // the request has timed out, or the token is wrong
			conn.Close()
		}
	case kindStream:
		t.deliver(conn)
	}
}

// OnRejected sets a function that is called for each connection that this node
// has rejected, for example because of an expired certificate. It must not
// block. Memberlist uses it for Memberlist.Explain.
func (t *Transport) OnRejected(report func(from net.Addr, err error)) { t.onRejected.Store(&report) }

// logRejected logs why an accepted connection was rejected. It does not log
// port checks (isPortCheck).
func (t *Transport) logRejected(conn net.Conn, err error) {
	if t.ctx.Err() == nil && !isPortCheck(err) {
		if report := t.onRejected.Load(); report != nil {
			(*report)(conn.RemoteAddr(), withCode(err))
		}
		t.log.WarnDropped("rejected", "rejected a connection", conn.RemoteAddr(), err)
	}
}

// addPending adds a connection to the pending ones, so that Shutdown can close
// it: its handshake is not complete, or it is a stream that has not been received
// from StreamCh. If there are too many, addPending closes the oldest. After
// Shutdown it closes conn and returns false.
func (t *Transport) addPending(conn net.Conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		conn.Close()
		return false
	}
	if len(t.pending) >= maxPending {
		t.pending[0].Close()
		t.pending = t.pending[1:]
	}
	t.pending = append(t.pending, conn)
	return true
}

// removePending removes a connection from the pending ones.
func (t *Transport) removePending(conn net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.pending, conn); i >= 0 {
		t.pending = slices.Delete(t.pending, i, i+1)
	}
}

// Shutdown closes the port and all connections, except streams that were dialed
// or taken from StreamCh. It waits until all goroutines have ended. A second
// call waits for the first.
func (t *Transport) Shutdown() error {
	t.cancel()
	t.mu.Lock()
	t.closed = true
	pending, conns := t.pending, t.conns
	t.pending, t.conns = nil, nil
	t.mu.Unlock()
	_ = t.listener.Close()
	for _, c := range pending {
		_ = c.Close()
	}
	for c := range conns {
		c.closeTCP()
	}
	t.tasks.Wait()
	return nil
}

// parsePort returns the port of an address "ip:port".
func parsePort(addr string) (uint16, error) {
	_, text, err := net.SplitHostPort(addr)
	if err != nil {
		return 0, err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	return uint16(port), err
}
