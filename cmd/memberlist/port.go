package main

// This file asks a node at its own port, and finds out why one does not answer.
// A node reports HTTP or TLS at its port as a problem, such as a wrong label. So
// these protocols are tried last.

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"syscall"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/join"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/errno"
	"github.com/memberlist/memberlist/tcptransport"
)

// maxDiagnosisTime is the longest wait for one attempt to find the cause of an
// error. Several follow each other, after the user has waited for -timeout.
const maxDiagnosisTime = 2 * time.Second

// newTransport returns the transport of a member that uses package
// tcptransport. It is bound to all addresses, so that the system chooses the
// source of each connection: a loopback address must not leave its host (RFC
// 1122, section 3.2.1.3).
func newTransport(f tlsFiles) (*tcptransport.Transport, error) {
	if f.given() && (f.ca == "" || f.cert == "" || f.key == "") {
		return nil, errors.New("TLS needs all of -tls-ca, -tls-cert and -tls-key, because members verify each other")
	}
	return tcptransport.New(tcptransport.Config{CAFile: f.ca, CertFile: f.cert, KeyFile: f.key, Slog: slog.New(slog.DiscardHandler)})
}

// openTransport starts the transport that the flags ask for, at the first call.
func (r *request) openTransport() error {
	if r.conf.Transport != nil || !r.tcp && !r.tls.given() {
		return nil
	}
	transport, err := newTransport(r.tls)
	if err != nil {
		return err
	}
	r.conf.Transport = transport
	r.atEnd(func() { _ = transport.Shutdown() })
	return nil
}

// hostPort returns the address of the node without its name, and with a port.
func (r *request) hostPort() (addr, name string, err error) {
	target, err := join.ParseTarget(r.args[0], uint16(memberlist.DefaultLANConfig().BindPort))
	return net.JoinHostPort(target.Host, strconv.Itoa(int(target.Port))), target.Name, err
}

// errHTTP means that the address of a node is that of an HTTP server.
var errHTTP = errors.New("is an HTTP server")

// httpServerError returns errHTTP with the address and advice.
func httpServerError(addr string) error {
	return fmt.Errorf("%s %w. If it serves a status page, pass the URL of the page: http://%[1]s/…", addr, errHTTP)
}

// silenceHint explains a timeout on an established connection.
const silenceHint = "Its host accepts connections, but the process does not answer: it is paused or overloaded, or it is no node."

// fetch returns the members that the node knows. If that fails, the error says
// why, and which flag to change.
func (r *request) fetch(ctx context.Context) ([]*memberlist.Node, error) {
	if err := r.openTransport(); err != nil {
		return nil, err
	}
	nodes, err := memberlist.FetchMembers(ctx, r.conf, r.args[0])
	addr, _, invalid := r.hostPort()
	switch {
	case err == nil, ctx.Err() != nil, invalid != nil, errors.As(err, new(*memberlist.RemoteError)):
		return nodes, err
	case isUnreachable(err):
		return nil, withHint(err, dialHint(err))
	case errors.Is(err, wire.ErrNotSealed) && !r.answers(ctx, r.conf.Transport, r.conf.Label) && r.speaksHTTP(ctx, addr):
		return nil, httpServerError(addr)
	case keyFileHint(err) != "":
		return nil, withHint(err, keyFileHint(err))
	}
	if failed := r.connect(ctx, addr); failed != nil {
		return nil, withHint(err, dialHint(failed))
	}
	switch {
	case isTimeout(err) && r.isPaused(ctx, addr):
		return nil, withHint(err, silenceHint)
	case !isTimeout(err) && r.conf.Label != "" && r.answers(ctx, r.conf.Transport, ""):
		return nil, withHint(err, "The cluster has no label: omit -label.")
	case r.speaksHTTP(ctx, addr):
		return nil, httpServerError(addr)
	}
	return nil, withHint(err, r.flagHint(ctx, addr, err))
}

// keyFileHint explains an answer that the keys of this program do not open. It
// returns "" for other errors.
func keyFileHint(err error) string {
	switch {
	case errors.Is(err, wire.ErrNoKeys):
		return "The cluster is encrypted, and -key-file is missing or empty: add -key-file FILE."
	case errors.Is(err, wire.ErrNotSealed):
		return "The node has no key, or GossipVerifyOutgoing is off: omit -key-file."
	case wire.IsWrongKey(err):
		return "The cluster uses another key than those in the file of -key-file."
	}
	return ""
}

// flagHint explains why a node that accepts connections has not answered. A
// node with another key answers, so the key is not the cause.
func (r *request) flagHint(ctx context.Context, addr string, failed error) string {
	secure := r.speaksTLS(ctx, addr)
	switch {
	case secure && !r.tls.given():
		return "The node uses TLS: add -tls-ca FILE, -tls-cert FILE and -tls-key FILE."
	case secure && errors.As(failed, new(*tls.CertificateVerificationError)):
		return "The certificate of the node is not valid, or not from an authority in the file of -tls-ca."
	case secure && isAlert(failed):
		return "The node refuses the certificate of -tls-cert."
	case isTimeout(failed):
		return silenceHint
	case !secure && r.conf.Transport != nil && r.answers(ctx, nil, r.conf.Label):
		return "The node does not use package tcptransport: omit -tcp and the flags for TLS."
	case !secure && (r.conf.Transport == nil || r.tls.given()) && r.usesTCPTransport(ctx):
		return "The node uses package tcptransport without TLS: pass -tcp, and no flags for TLS."
	case r.conf.Label == "":
		return "The node closes the connection, as it does for another label, and -label is missing or empty: add -label LABEL."
	}
	return "The node closes the connection, as it does for another label: is -label right?"
}

// diagnosisContext limits one attempt to find the cause of an error.
func (r *request) diagnosisContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, min(r.timeout, maxDiagnosisTime))
}

// connect opens a TCP connection, and closes it without sending anything.
func (r *request) connect(ctx context.Context, addr string) error {
	ctx, cancel := r.diagnosisContext(ctx)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

// isPaused reports whether the other side ignores the end of a connection. A
// running server closes its side, too, and a node takes it for a port check.
func (r *request) isPaused(ctx context.Context, addr string) bool {
	ctx, cancel := r.diagnosisContext(ctx)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	_ = conn.(*net.TCPConn).CloseWrite() // Read meets the same error
	_, err = conn.Read(make([]byte, 1))
	return isTimeout(err)
}

// answers reports whether a node answers with this transport and label, even if
// it refuses the key. It decodes plaintext, which may also be from another server.
func (r *request) answers(ctx context.Context, transport memberlist.Transport, label string) bool {
	ctx, cancel := r.diagnosisContext(ctx)
	defer cancel()
	conf := *r.conf
	conf.Transport, conf.Label = transport, label
	conf.GossipVerifyIncoming = false
	_, err := memberlist.FetchMembers(ctx, &conf, r.args[0])
	return err == nil || keyFileHint(err) != "" || errors.As(err, new(*memberlist.RemoteError))
}

// usesTCPTransport reports whether the node uses tcptransport without TLS.
func (r *request) usesTCPTransport(ctx context.Context) bool {
	transport, err := newTransport(tlsFiles{})
	if err != nil {
		return false
	}
	defer transport.Shutdown()
	return r.answers(ctx, transport, r.conf.Label)
}

// speaksHTTP reports whether there is an HTTP server at an address. It uses no
// proxy, which would answer itself (RFC 9110, section 15.6.3).
func (r *request) speaksHTTP(ctx context.Context, addr string) bool {
	ctx, cancel := r.diagnosisContext(ctx)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, "http://"+addr+"/", nil)
	if err != nil {
		return false
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err == nil {
		resp.Body.Close()
	}
	return err == nil
}

// speaksTLS reports whether there is a TLS server at an address. It does not
// verify the server, because it sends nothing to it.
func (r *request) speaksTLS(ctx context.Context, addr string) bool {
	ctx, cancel := r.diagnosisContext(ctx)
	defer cancel()
	conn, err := (&tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}).DialContext(ctx, "tcp", addr)
	if err == nil {
		conn.Close()
	}
	return err == nil || isAlert(err)
}

// isAlert reports whether the other end of a TLS connection has sent an alert
// (RFC 8446, section 6.2). Package tls has no type for that.
func isAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

// isUnreachable reports whether no connection was established.
func isUnreachable(err error) bool {
	var op *net.OpError
	return errors.As(err, new(*net.DNSError)) || errors.As(err, &op) && op.Op == "dial"
}

func isTimeout(err error) bool {
	var network net.Error // context.DeadlineExceeded is one, too
	return errors.As(err, &network) && network.Timeout()
}

// dialHint explains why no connection was established, as a sentence.
func dialHint(err error) string {
	switch {
	case errors.As(err, new(*net.DNSError)):
		return "The host name was not found. For the URL of a status page, begin with http://."
	case errno.Is(err, syscall.ECONNREFUSED):
		return "Nothing listens at this address: the process has ended, or the address is wrong."
	case errno.Is(err, syscall.ENETUNREACH):
		return "This host has no route to this address."
	}
	return "No host answers at this address: it is down or cut off, or the address is wrong."
}
