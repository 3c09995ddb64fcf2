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
	// Ended means that the suspect has closed a watch stream or said goodbye, so
	// its host was up when it failed. It serves to name the cause, and to tell an
	// ended process from a partition. It is not sent if it is false.
	// hashicorp/memberlist ignores it.
	Ended bool `codec:"-"`
}

// Append appends the encoded message, including its type byte, and returns the
// extended slice.
func (x *Suspect) Append(b []byte) []byte {
	b = append(b, byte(TypeSuspect), fixMap|(3+count(x.Ended)))
	return x.appendFields(appendFlag(b, keyEnded, x.Ended))
}

// appendFields appends the three fields, which a dead message has, too.
func (x *Suspect) appendFields(b []byte) []byte {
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
	r, fields := readMapLen(b)
	ended, fields, r := r.flag(keyEnded, fields)
	m, r := r.suspectFields()
	if r == nil || fields != 3 { // invalid, or encoded differently than by Append
		return decodeGeneric(b, x)
	}
	*x = m
	x.Ended = ended
	return r, nil
}

// suspectFields reads what Suspect.appendFields has appended.
func (r reader) suspectFields() (m Suspect, rest reader) {
	r = r.key(keyFrom)
	m.From, r = r.text()
	r = r.key(keyIncarnation)
	m.Incarnation, r = r.uint32()
	r = r.key(keyNode)
	m.Node, r = r.text()
	return m, r
}

// Dead reports that a node has failed or, if Node and From are equal, that it
// has left.
type Dead struct {
	Incarnation uint32
	Node        string // the member that has failed or left
	From        string // the member that reports it
	// Crashed means that From has watched the node, and seen its process end. It
	// is not sent if it is false. hashicorp/memberlist ignores it, and does not
	// pass it on.
	Crashed bool `codec:"-"`
	// Silent means that the host of the node has given From no sign of life for
	// its HostTimeout. It is sent and ignored like Crashed.
	Silent bool `codec:"-"`
}

// Checked reports whether the message is the verdict of a check, and not the end
// of a suspicion.
func (x *Dead) Checked() bool { return (x.Crashed || x.Silent) && x.From != x.Node }

// Suspicion returns the suspect message with the same fields.
func (x *Dead) Suspicion() *Suspect {
	return &Suspect{Incarnation: x.Incarnation, Node: x.Node, From: x.From}
}

// Append appends the encoded message, including its type byte, and returns the
// extended slice.
func (x *Dead) Append(b []byte) []byte {
	b = append(b, byte(TypeDead), fixMap|(3+count(x.Crashed)+count(x.Silent)))
	b = appendFlag(b, keyCrashed, x.Crashed)
	return x.Suspicion().appendFields(appendFlag(b, keySilent, x.Silent))
}

// Decode is like Suspect.Decode.
func (x *Dead) Decode(body []byte) error {
	_, err := x.DecodeNext(body)
	return err
}

// DecodeNext is like Suspect.DecodeNext.
func (x *Dead) DecodeNext(b []byte) (rest []byte, err error) {
	r, fields := readMapLen(b)
	crashed, fields, r := r.flag(keyCrashed, fields)
	silent, fields, r := r.flag(keySilent, fields)
	m, r := r.suspectFields()
	if r == nil || fields != 3 { // invalid, or encoded differently than by Append
		return decodeGeneric(b, x)
	}
	*x = Dead{Incarnation: m.Incarnation, Node: m.Node, From: m.From, Crashed: crashed, Silent: silent}
	return r, nil
}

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
