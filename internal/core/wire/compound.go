package wire

import "encoding/binary"

const (
	// MaxParts is the maximum number of messages in a compound message,
	// whose count field is one byte.
	MaxParts = 255
	// MaxPartSize is the maximum size of a message in a compound message,
	// whose length fields are two bytes.
	MaxPartSize = 65535
	// CompoundOverhead is the size of a compound header without the length
	// fields: type byte and number of messages.
	CompoundOverhead = 2
	// PartOverhead is the size of the length field of each message in a
	// compound message.
	PartOverhead = 2
)

var (
	errNothingToSend  = &Error{Layer: LayerCompound, Reason: "no messages to send"}
	errCompoundCount  = &Error{Layer: LayerCompound, Reason: "more than 255 messages"}
	errCompoundPart   = &Error{Layer: LayerCompound, Reason: "message over 65,535 bytes"}
	errCompoundEmpty  = &Error{Layer: LayerCompound, Reason: "contains no messages"}
	errCompoundHeader = &Error{Layer: LayerCompound, Reason: "truncated header"}
	errCompoundShort  = &Error{Layer: LayerCompound, Reason: "truncated messages"}
)

// appendCompound appends a compound message that contains msgs.
func appendCompound(dst []byte, msgs [][]byte) ([]byte, error) {
	switch {
	case len(msgs) == 0:
		return dst, errNothingToSend
	case len(msgs) > MaxParts:
		return dst, errCompoundCount
	}
	for _, m := range msgs {
		if len(m) > MaxPartSize {
			return dst, errCompoundPart
		}
	}
	dst = append(dst, byte(TypeCompound), byte(len(msgs)))
	for _, m := range msgs {
		dst = binary.BigEndian.AppendUint16(dst, uint16(len(m)))
	}
	for _, m := range msgs {
		dst = append(dst, m...)
	}
	return dst, nil
}

// parts iterates over the messages in a compound message, which are called
// parts.
type parts struct {
	lengths []byte // two bytes for each remaining part
	bytes   []byte // the remaining parts, one after another
}

// parseCompound parses the header of a compound message. body starts after the
// type byte.
func parseCompound(body []byte) (parts, error) {
	if len(body) == 0 {
		return parts{}, errCompoundHeader
	}
	count := int(body[0])
	headerEnd := 1 + count*PartOverhead
	if len(body) < headerEnd {
		return parts{}, errCompoundHeader
	}
	return parts{lengths: body[1:headerEnd], bytes: body[headerEnd:]}, nil
}

// left returns the number of remaining parts.
func (p *parts) left() int { return len(p.lengths) / PartOverhead }

// next returns the next part. It returns false if no parts remain or if the
// next one is truncated.
func (p *parts) next() ([]byte, bool) {
	if len(p.lengths) == 0 {
		return nil, false
	}
	n := int(binary.BigEndian.Uint16(p.lengths))
	if n > len(p.bytes) {
		return nil, false
	}
	part := p.bytes[:n:n]
	p.lengths, p.bytes = p.lengths[PartOverhead:], p.bytes[n:]
	return part, true
}
