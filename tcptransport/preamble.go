package tcptransport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"

	"github.com/memberlist/memberlist/internal/util/errno"
)

// The client starts each connection with a preamble: "MLT1", and the kind of
// the connection in one byte. For two kinds, more data follows:
//
//   - For a packet connection, the length of the client's advertised address in
//     one byte, and this address. It contains the port that the client listens
//     on.
//   - For a stream that the server has requested (see streams.go), the token of
//     the request.
const (
	preambleStream    = "MLT1\x01"
	preamblePackets   = "MLT1\x02"
	preambleRequested = "MLT1\x03"

	kindStream    = 1
	kindPackets   = 2
	kindRequested = 3

	// ready is the reply to the preamble of a TLS connection. The server sends
	// it after the session ticket, so a client that has read it has also read
	// the ticket. If a client closes a connection with unread data, TCP resets
	// the connection (RFC 1122, section 4.2.2.13). The server could then lose
	// the last data of the client.
	ready = 1
)

// errNotMemberlist is returned for connections of other protocols.
var errNotMemberlist = errors.New("the connection does not start with the preamble of this transport")

// preamble is the beginning of a connection.
type preamble struct {
	kind byte
	port uint16 // only for kindPackets: the port that the client listens on
	id   token  // only for kindRequested
}

// readPreamble reads the preamble of an accepted connection.
func readPreamble(conn net.Conn) (p preamble, err error) {
	head := make([]byte, len(preambleStream))
	if _, err := io.ReadFull(conn, head); err != nil {
		return p, fmt.Errorf("read preamble: %w", err)
	}
	switch string(head) {
	case preambleStream:
		p.kind = kindStream
	case preamblePackets:
		p.kind = kindPackets
		p.port, err = readAdvertised(conn)
	case preambleRequested:
		p.kind = kindRequested
		_, err = io.ReadFull(conn, p.id[:])
	default:
		return p, errNotMemberlist
	}
	if err != nil {
		return p, fmt.Errorf("read preamble: %w", err)
	}
	return p, nil
}

// readAdvertised reads the advertised address in the preamble of a packet
// connection and returns its port.
func readAdvertised(conn net.Conn) (port uint16, err error) {
	var size [1]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return 0, err
	}
	addr := make([]byte, size[0])
	if _, err := io.ReadFull(conn, addr); err != nil {
		return 0, err
	}
	if port, err = parsePort(string(addr)); err != nil {
		return 0, fmt.Errorf("advertised address: %w", err)
	}
	return port, nil
}

// isPortCheck reports whether err means that the client has closed the
// connection early, or was silent for too long. Load balancers do this to check
// whether the port is open.
func isPortCheck(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, os.ErrDeadlineExceeded) ||
		errno.Is(err, syscall.ECONNRESET, syscall.EPIPE)
}
