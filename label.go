package memberlist

// This file lets a custom transport add and remove the label of a cluster.

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// LabelMaxSize is the maximum length of a label in bytes.
const LabelMaxSize = 255

var errNoConn = errors.New("no connection")

// AddLabelHeaderToPacket returns a copy of the packet with a label header
// before it, or buf if the label is empty. It is for custom transports: a
// [Memberlist] adds the header itself. A label above [LabelMaxSize] is an error.
func AddLabelHeaderToPacket(buf []byte, label string) ([]byte, error) {
	if err := checkLabel(label); err != nil || label == "" {
		return buf, err
	}
	packet, err := wire.AppendLabel(nil, label)
	return append(packet, buf...), err
}

// AddLabelHeaderToStream writes a label header to a connection, or nothing if
// the label is empty. It must be called before all other writes. It returns an
// error if the label has more than [LabelMaxSize] bytes.
func AddLabelHeaderToStream(conn net.Conn, label string) error {
	header, err := AddLabelHeaderToPacket(nil, label)
	if err != nil || header == nil {
		return err
	}
	if conn == nil {
		return errNoConn
	}
	if _, err := conn.Write(header); err != nil {
		return fmt.Errorf("write label header: %w", err)
	}
	return nil
}

// RemoveLabelHeaderFromPacket returns the packet without its label header, and
// the label. newBuf is a part of buf. If there is no header, it returns buf and
// an empty label. It returns an error if the header is truncated or its label
// is empty.
func RemoveLabelHeaderFromPacket(buf []byte) (newBuf []byte, label string, err error) {
	header, newBuf, err := wire.StripLabel(buf)
	return newBuf, string(header), err
}

// RemoveLabelHeaderFromStream returns a connection that continues after the
// label header of conn, and the label, which is empty if there is no header or
// no data. After an error, it returns conn, which the caller must close. It
// blocks until the first byte arrives or the read deadline expires.
func RemoveLabelHeaderFromStream(conn net.Conn) (net.Conn, string, error) {
	if conn == nil {
		return nil, "", errNoConn
	}
	var head [2 + LabelMaxSize]byte
	if _, err := io.ReadFull(conn, head[:1]); errors.Is(err, io.EOF) {
		return conn, "", nil
	} else if err != nil {
		return conn, "", fmt.Errorf("read label header: %w", err)
	}
	if wire.Type(head[0]) != wire.TypeLabel {
		return &peekedConn{conn, io.MultiReader(bytes.NewReader(head[:1]), conn)}, "", nil
	}
	n, err := io.ReadFull(conn, head[1:2])
	if err == nil { // head[1] is the length of the label
		n, err = io.ReadFull(conn, head[2:2+int(head[1])])
		n++
	}
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return conn, "", fmt.Errorf("read label header: %w", err)
	}
	_, label, err := RemoveLabelHeaderFromPacket(head[:1+n]) // an error if the stream has ended inside the header
	return conn, label, err
}

// checkLabel returns an error if a label is too long for a header.
func checkLabel(label string) error {
	if len(label) > LabelMaxSize {
		return fmt.Errorf("label of %d bytes exceeds %d", len(label), LabelMaxSize)
	}
	return nil
}

// peekedConn is a connection without a label header, of which the first byte
// was read.
type peekedConn struct {
	net.Conn
	data io.Reader // that byte and the data of Conn
}

// Read reads from the first byte on.
func (c *peekedConn) Read(p []byte) (int, error) { return c.data.Read(p) }
