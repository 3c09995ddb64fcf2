package wire

import "encoding/binary"

var errFrameMessage = &Error{Layer: LayerMessage, Reason: "message without a type byte"}

// Frame describes how messages are wrapped for sending in a packet or on a
// stream. The zero value adds nothing to a single message. A Frame with a
// Compressor is not safe for concurrent use.
type Frame struct {
	// Label is added to each packet, but not to messages on streams. There
	// the caller writes it once, at the start of the stream, with
	// AppendLabel. If there is a Key, the encryption authenticates the
	// label.
	Label string
	// Key is the encryption key. If it is nil, messages are sent in
	// plaintext.
	Key *Key
	// SealVersion is the encryption version: 1, or 0 for clusters that use
	// protocol version 1.
	SealVersion uint8
	// Checksum adds a CRC-32 to packets, which receivers understand since
	// protocol version 5. It has no effect on streams.
	Checksum bool
	// Compress compresses messages that become shorter. It may be nil.
	Compress *Compressor
}

// Overhead returns the maximum number of bytes that the frame adds to a packet,
// except the headers of a compound message: see CompoundOverhead and
// PartOverhead.
func (f *Frame) Overhead() int {
	n := 0
	if f.Label != "" {
		n += labelOverhead + len(f.Label)
	}
	if f.Key != nil {
		n += sealOverhead
		if f.SealVersion == 0 {
			n += sealPadding
		}
	}
	if f.Checksum {
		n += checksumSize
	}
	return n
}

// AppendPacket appends a packet that contains msgs, which begin with their type
// bytes. Several messages are sent as a compound message. On error it returns
// dst unchanged. The nonce is required only with a Key. AppendPacket does not
// allocate if dst has enough capacity.
func (f *Frame) AppendPacket(dst []byte, nonce *Nonce, msgs [][]byte) ([]byte, error) {
	if err := f.check(nonce, msgs...); err != nil {
		return dst, err
	}
	b, err := AppendLabel(dst, f.Label)
	if err != nil {
		return dst, err
	}
	label := b[len(b)-len(f.Label):] // authenticated by the encryption
	sealStart := len(b)
	if f.Key != nil {
		b = beginSeal(b, f.SealVersion, nonce)
	}
	checksumStart := len(b)
	if f.Checksum {
		b = beginChecksum(b)
	}
	if b, err = f.appendMessages(b, msgs); err != nil {
		return dst, err
	}
	if f.Checksum {
		endChecksum(b, checksumStart)
	}
	if f.Key != nil {
		b = endSeal(b, sealStart, f.Key, label)
	}
	return b, nil
}

// appendMessages appends one message or a compound message, compressed if that
// is shorter.
func (f *Frame) appendMessages(b []byte, msgs [][]byte) ([]byte, error) {
	if len(msgs) == 1 {
		return f.appendMessage(b, msgs[0]), nil
	}
	start := len(b)
	b, err := appendCompound(b, msgs)
	if err != nil || f.Compress == nil {
		return b, err
	}
	if m, shorter := f.Compress.tryCompress(b[start:]); shorter {
		b = m.Append(b[:start])
	}
	return b, nil
}

// appendMessage appends msg, compressed if that is shorter.
func (f *Frame) appendMessage(b, msg []byte) []byte {
	if f.Compress != nil {
		if m, shorter := f.Compress.tryCompress(msg); shorter {
			return m.Append(b)
		}
	}
	return append(b, msg...)
}

// AppendStream appends one message for a stream. msg begins with its type byte.
// On error it returns dst unchanged.
func (f *Frame) AppendStream(dst []byte, nonce *Nonce, msg []byte) ([]byte, error) {
	b, rest, err := f.AppendStreamHead(dst, nonce, msg, nil)
	return append(b, rest...), err
}

// MinSeparate is the minimum size of a body that AppendStreamHead does not
// copy. For shorter bodies, a separate write would cost more than the copy.
const MinSeparate = 16 << 10

// AppendStreamHead is AppendStream for a message that consists of two slices,
// head and body. Without encryption, the end of a long message may be returned
// as rest instead of being copied to dst. The caller must write rest after b.
func (f *Frame) AppendStreamHead(dst []byte, nonce *Nonce, head, body []byte) (b, rest []byte, err error) {
	if err := f.check(nonce, head); err != nil {
		return dst, nil, err
	}
	if f.Key == nil {
		b, rest = f.appendStreamMessage(dst, head, body)
		return b, rest, nil
	}
	start := len(dst)
	b = append(dst, byte(TypeEncrypted), 0, 0, 0, 0)
	sealStart := len(b)
	b = beginSeal(b, f.SealVersion, nonce)
	plainStart := len(b)
	b, rest = f.appendStreamMessage(b, head, body)
	n := sealedSize(f.SealVersion, len(b)-plainStart+len(rest))
	if n > MaxStreamBytes {
		return dst, nil, ErrSealTooLarge
	}
	b = append(b, rest...)
	binary.BigEndian.PutUint32(b[start+1:], uint32(n))
	// The encryption also authenticates the type byte, the length and the
	// label.
	aad := append(append(make([]byte, 0, streamHead+MaxLabel), b[start:sealStart]...), f.Label...)
	return endSeal(b, sealStart, f.Key, aad), nil, nil
}

// appendStreamMessage appends a message, compressed if that is shorter. A long
// body, or its compressed form, may be returned as rest instead.
func (f *Frame) appendStreamMessage(b, head, body []byte) (_, rest []byte) {
	// Receivers refuse compressed messages with more than maxStreamInflated
	// bytes of content.
	if f.Compress != nil && len(head)+len(body) <= maxStreamInflated {
		switch m, shorter := f.Compress.tryCompress(head, body); {
		case shorter && f.Compress.detach():
			return appendRawLen(m.appendHead(b), len(m.Buf)), m.Buf
		case shorter:
			return m.Append(b), nil
		}
	}
	b = append(b, head...)
	if len(body) < MinSeparate {
		return append(b, body...), nil
	}
	return b, body
}

// check returns an error if the frame or a message is invalid, or if a required
// nonce is missing.
func (f *Frame) check(nonce *Nonce, msgs ...[]byte) error {
	for _, m := range msgs {
		if len(m) == 0 {
			return errFrameMessage
		}
	}
	switch {
	case len(f.Label) > MaxLabel:
		return errLabelLong
	case f.Key == nil:
		return nil
	case nonce == nil:
		return errSealNonce
	case f.SealVersion > maxSealVersion:
		return errSealVersion
	default:
		return nil
	}
}
