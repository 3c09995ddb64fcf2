package wire

import (
	"encoding/binary"
	"math/bits"
)

const (
	// minInflated is the minimum value of Opener.MaxInflated. Whatever fits
	// into a UDP packet uncompressed is also accepted compressed.
	minInflated = 64 << 10
	// maxNesting is the maximum nesting depth of compound and compressed
	// messages. Members send at most two levels: a compressed compound message.
	// The rest is a margin for other implementations; each level costs stack
	// and work.
	maxNesting = 4
	// maxTotalParts is the maximum number of messages (parts) in all
	// compound messages of a packet. Members send one compound message of
	// at most 255 parts. The limit is one higher, because this message may
	// itself be a part of another compound message. Each part can announce
	// an unknown member, which takes up to 3 KiB of memory. One packet
	// therefore takes less than 1 MiB.
	maxTotalParts = MaxParts + 1
	// maxCompressions is the maximum number of compressed messages in a packet.
	// Members send one. The limit bounds the work for a forged packet with many
	// tiny ones.
	maxCompressions = 16

	// maxScratch is the maximum size of the scratch buffer that is kept for the
	// next packet. Longer contents are rare, and must not hold their memory for
	// ever.
	maxScratch = 256 << 10
)

var (
	errNesting        = &Error{Layer: LayerCompound, Reason: "nested too deep"}
	errTooManyParts   = &Error{Layer: LayerCompound, Reason: "too many parts"}
	errCompressions   = &Error{Layer: LayerCompression, Reason: "too many compressed messages in one packet"}
	errEmptyMessage   = &Error{Layer: LayerMessage, Reason: "empty"}
	errPacketType     = &Error{Layer: LayerMessage, Reason: "type not allowed in packets"}
	errBadCompression = &Error{Layer: LayerCompression, Reason: "malformed"}
)

// Opener decodes packets. It reuses its memory for each packet and is not safe
// for concurrent use. The fields may be changed between packets.
type Opener struct {
	// Label is the local label. Packets with another label are refused.
	Label string
	// SkipLabel accepts packets with any label or none.
	SkipLabel bool
	// Verify refuses packets that no key decrypts. Without Verify they are
	// treated as plaintext. It has no effect without keys.
	Verify bool
	// MaxInflated is the maximum total size of the decompressed data of a
	// packet. Values under 64 KiB are treated as 64 KiB.
	MaxInflated int

	messages []Message
	scratch  []byte // decrypted data, followed by decompressed data
	aad      []byte // copy of Label; see openSeal
	inflater inflater

	// The following fields are about the current packet.
	inflateLeft int   // bytes that may still be decompressed; see MaxInflated
	steps       int   // messages examined, including compound and compressed ones; for tests
	compressed  int   // number of compressed messages so far
	parts       int   // number of messages in compound messages so far
	dropped     int   // number of invalid messages so far
	cause       error // the error of the first invalid message
}

// Message is a message of a packet: its type and the bytes after the type byte.
type Message struct {
	Type Type
	Body []byte
}

// Opened is the content of a packet.
type Opened struct {
	// Messages are in the order of the packet. They alias the packet and
	// the Opener's memory and are valid until the next call to Open.
	Messages []Message
	// Sealed reports whether the packet was encrypted with one of the keys.
	Sealed bool
	// Dropped is the number of messages that were truncated, empty, of an
	// unknown type or not allowed in a packet.
	Dropped int
}

// Open decodes a packet: label, encryption, checksum, then compressed and
// compound messages. It does not modify packet.
//
// If Open refuses the whole packet, it returns an error and no messages. If
// only some messages are invalid, it returns the others, together with the
// error of the first invalid one. Opened.Dropped is then the number of invalid
// messages.
func (o *Opener) Open(packet []byte, keys []*Key) (Opened, error) {
	o.reset()
	body, sealed, err := o.unwrap(packet, keys)
	if err != nil {
		return Opened{Sealed: sealed}, err
	}
	if err := o.unpack(body, 0); err != nil {
		return Opened{Sealed: sealed}, err
	}
	return Opened{Messages: o.messages, Sealed: sealed, Dropped: o.dropped}, o.cause
}

// reset prepares for the next packet. It releases an unusually large scratch
// buffer.
func (o *Opener) reset() {
	o.messages, o.scratch = o.messages[:0], o.scratch[:0]
	if cap(o.scratch) > maxScratch {
		o.scratch = nil
	}
	o.inflateLeft = max(minInflated, o.MaxInflated)
	o.steps, o.compressed, o.parts, o.dropped, o.cause = 0, 0, 0, 0, nil
}

// unwrap removes the outer layers of a packet: label, encryption and checksum.
func (o *Opener) unwrap(packet []byte, keys []*Key) (body []byte, sealed bool, err error) {
	label, body, err := StripLabel(packet)
	if err != nil {
		return nil, false, err
	}
	if !o.SkipLabel && string(label) != o.Label {
		return nil, false, &Error{Layer: LayerLabel, Reason: "label does not match", Err: ForeignLabel(label)}
	}
	if len(keys) > 0 {
		plain, err := o.openSeal(label, body, keys)
		switch {
		case err == nil:
			body, sealed = plain, true
		case err == errSealPadding || o.Verify:
			// errSealPadding means that a key has decrypted the
			// packet. So it is not plaintext, and is refused even
			// without Verify.
			return nil, false, err
		}
	}
	body, err = stripChecksum(body)
	return body, sealed, err
}

// openSeal decrypts sealed into the scratch buffer. The encryption also
// authenticates the label of the packet. If the packet has none, it
// authenticates the local label.
func (o *Opener) openSeal(label, sealed []byte, keys []*Key) ([]byte, error) {
	if label == nil {
		o.aad = append(o.aad[:0], o.Label...)
		label = o.aad
	}
	if isStreamHead(label, len(sealed)) {
		return nil, errSealKey
	}
	if cap(o.scratch) < len(sealed) {
		o.scratch = make([]byte, 0, 1<<bits.Len(uint(len(sealed)))) // the next power of two
	}
	plain, err := openSeal(o.scratch, sealed, label, keys)
	if err != nil {
		return nil, err
	}
	o.scratch = plain
	return plain, nil
}

// isStreamHead reports whether a label begins like the header of an encrypted
// stream message of this size. A stream authenticates its header together with
// the label, so with SkipLabel a recorded message would open as a packet.
func isStreamHead(label []byte, size int) bool {
	return len(label) >= streamHead && Type(label[0]) == TypeEncrypted && binary.BigEndian.Uint32(label[1:]) == uint32(size)
}

// unpack appends the messages in b to o.messages. depth is the number of
// compound and compressed messages around b. An error means that the whole
// packet must be refused. A single invalid message causes no error. It is only
// counted: see drop.
func (o *Opener) unpack(b []byte, depth int) error {
	o.steps++
	if len(b) == 0 {
		o.drop(1, errEmptyMessage)
		return nil
	}
	body := b[1:len(b):len(b)]
	switch t := Type(b[0]); t {
	case TypePing, TypeIndirectPing, TypeAck, TypeNack, TypeSuspect, TypeAlive, TypeDead, TypeUser:
		o.messages = append(o.messages, Message{Type: t, Body: body})
		return nil
	case TypeCompound:
		if depth == maxNesting {
			return errNesting
		}
		return o.unpackCompound(body, depth+1)
	case TypeCompressed:
		if depth == maxNesting {
			return errNesting
		}
		return o.unpackCompressed(body, depth+1)
	default:
		o.drop(1, errPacketType)
		return nil
	}
}

// unpackCompound is unpack for the body of a compound message.
func (o *Opener) unpackCompound(body []byte, depth int) error {
	parts, err := parseCompound(body)
	if err != nil {
		o.drop(1, err)
		return nil
	}
	if parts.left() == 0 {
		o.drop(1, errCompoundEmpty)
		return nil
	}
	o.parts += parts.left()
	if o.parts > maxTotalParts {
		return errTooManyParts
	}
	for part, ok := parts.next(); ok; part, ok = parts.next() {
		if err := o.unpack(part, depth); err != nil {
			return err
		}
	}
	if n := parts.left(); n > 0 { // a part is truncated
		o.drop(n, errCompoundShort)
	}
	return nil
}

// unpackCompressed is unpack for the body of a compressed message.
func (o *Opener) unpackCompressed(body []byte, depth int) error {
	o.compressed++
	if o.compressed > maxCompressions {
		return errCompressions
	}
	var c Compressed
	if err := c.Decode(body); err != nil {
		o.drop(1, errBadCompression)
		return nil
	}
	start := len(o.scratch)
	var err error
	o.scratch, err = c.appendContent(o.scratch, &o.inflater, o.inflateLeft, nil)
	switch {
	case err == errInflateTooMuch:
		return err
	case err != nil:
		o.drop(1, err)
		return nil
	}
	message := o.scratch[start:]
	o.inflateLeft -= len(message)
	return o.unpack(message, depth)
}

// drop counts n invalid messages. It stores only the first cause in a packet.
func (o *Opener) drop(n int, cause error) {
	o.dropped += n
	if o.cause == nil {
		o.cause = cause
	}
}
