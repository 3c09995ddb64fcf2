package wire

import (
	"bytes"
	"strings"
)

// Suspect reports that a node does not respond to pings.
type Suspect struct {
	Incarnation uint32
	Node        string // the suspect
	From        string // the member that suspects it
}

// Append appends the encoded message, including its type byte, and returns the
// extended slice.
func (x *Suspect) Append(b []byte) []byte {
	return x.appendAs(b, TypeSuspect)
}

// appendAs is Append for message type t. Dead uses it too.
func (x *Suspect) appendAs(b []byte, t Type) []byte {
	b = append(b, byte(t), fixMap|3) // a msgpack map with 3 fields
	b = appendText(append(b, keyFrom...), x.From)
	b = appendUint(append(b, keyIncarnation...), x.Incarnation)
	return appendText(append(b, keyNode...), x.Node)
}

// Decode decodes body, the bytes after the type byte. It ignores trailing
// bytes. On error x is unchanged.
func (x *Suspect) Decode(body []byte) error {
	_, err := x.DecodeNext(body)
	return err
}

// DecodeNext is like Decode but returns the bytes that follow the message. The
// error wraps ErrShort if b ends inside the message.
func (x *Suspect) DecodeNext(b []byte) (rest []byte, err error) {
	var m Suspect
	r := readMap(b, 3)
	r = r.key(keyFrom)
	m.From, r = r.text()
	r = r.key(keyIncarnation)
	m.Incarnation, r = r.uint32()
	r = r.key(keyNode)
	m.Node, r = r.text()
	if r == nil { // invalid, or encoded differently than by Append
		return decodeGeneric(b, x)
	}
	*x = m
	return r, nil
}

// Dead reports that a node has failed or, if Node and From are equal, that it
// has left. Its encoding is the same as that of Suspect.
type Dead Suspect

// Append appends the encoded message, including its type byte, and returns the
// extended slice.
func (x *Dead) Append(b []byte) []byte { return (*Suspect)(x).appendAs(b, TypeDead) }

// Decode is like Suspect.Decode.
func (x *Dead) Decode(body []byte) error { return (*Suspect)(x).Decode(body) }

// DecodeNext is like Suspect.DecodeNext.
func (x *Dead) DecodeNext(b []byte) (rest []byte, err error) { return (*Suspect)(x).DecodeNext(b) }

// Alive announces a member with its address and metadata.
type Alive struct {
	Incarnation uint32
	Node        string
	Addr        []byte
	Port        uint16
	Meta        []byte
	Vsn         []byte // protocol versions, encoded by Versions.Append
	// Via is the address of another member of the same cluster: the IP
	// address, and the port in two bytes. It is not sent if it is empty.
	// hashicorp/memberlist ignores it.
	Via []byte `codec:"-"`
	// Zone is the zone of the member. It is not sent if it is empty.
	// hashicorp/memberlist ignores it, and does not pass it on.
	Zone string `codec:"-"`
}

// Clone returns a copy that does not refer to the received packet.
func (x *Alive) Clone() Alive {
	return Alive{
		Incarnation: x.Incarnation, Node: strings.Clone(x.Node), Addr: bytes.Clone(x.Addr), Port: x.Port,
		Meta: bytes.Clone(x.Meta), Vsn: bytes.Clone(x.Vsn), Via: bytes.Clone(x.Via), Zone: strings.Clone(x.Zone),
	}
}

// Append appends the encoded message, including its type byte, and returns the
// extended slice.
func (x *Alive) Append(b []byte) []byte {
	b = append(b, byte(TypeAlive), fixMap|(6+count(len(x.Via) > 0)+count(x.Zone != "")))
	b = appendBytes(append(b, keyAddr...), x.Addr)
	b = appendUint(append(b, keyIncarnation...), x.Incarnation)
	b = appendBytes(append(b, keyMeta...), x.Meta)
	b = appendText(append(b, keyNode...), x.Node)
	b = appendUint(append(b, keyPort...), uint32(x.Port))
	if len(x.Via) > 0 {
		b = appendBytes(append(b, keyVia...), x.Via)
	}
	return appendZone(appendBytes(append(b, keyVsn...), x.Vsn), x.Zone)
}

// appendZone appends the field Zone, unless it is empty.
func appendZone(b []byte, zone string) []byte {
	if zone == "" {
		return b
	}
	return appendText(append(b, keyZone...), zone)
}

// zone reads the optional field Zone at the end of a map. n is the number of
// fields that remain. If it is neither 0 nor 1, rest is nil.
func (r reader) zone(n int) (zone string, rest reader) {
	switch n {
	case 0:
		return "", r
	case 1:
		return r.key(keyZone).text()
	}
	return "", nil
}

// Decode decodes body, the bytes after the type byte. It ignores trailing
// bytes. On error x is unchanged.
func (x *Alive) Decode(body []byte) error {
	_, err := x.DecodeNext(body)
	return err
}

// DecodeNext is like Decode but returns the bytes that follow the message. The
// error wraps ErrShort if b ends inside the message.
func (x *Alive) DecodeNext(b []byte) (rest []byte, err error) {
	var m Alive
	r, fields := readMapLen(b)
	r = r.key(keyAddr)
	m.Addr, r = r.bytes()
	r = r.key(keyIncarnation)
	m.Incarnation, r = r.uint32()
	r = r.key(keyMeta)
	m.Meta, r = r.bytes()
	r = r.key(keyNode)
	m.Node, r = r.text()
	r = r.key(keyPort)
	m.Port, r = r.uint16()
	if next := r.key(keyVia); next != nil {
		m.Via, r = next.bytes()
		fields--
	}
	r = r.key(keyVsn)
	m.Vsn, r = r.bytes()
	m.Zone, r = r.zone(fields - 6)
	if r == nil { // invalid, or encoded differently than by Append
		return decodeGeneric(b, x)
	}
	*x = m
	return r, nil
}
