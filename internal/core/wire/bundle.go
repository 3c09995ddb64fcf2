package wire

// This file has the messages of an Outbox. They occur only on a stream that has
// begun with a Ping with OffersBundles:
//
//	bundle:     TypeBundle, the length of the rest (4 bytes, big-endian), and for
//	            each user message its length (uvarint) and its bytes
//	bundle ack: TypeBundleAck, and a byte of flags

import "encoding/binary"

const (
	// MaxBundleBytes is the maximum size of a Bundle with several messages. It
	// limits the calls of the application that one bundle can cause. A single
	// message may have MaxStreamBytes.
	MaxBundleBytes = 1 << 20
	// BundledOverhead is the most that a Bundle adds to a message: its length.
	BundledOverhead = 4
	// MaxSealedBundled is the length of the longest message whose Bundle can be
	// encrypted.
	MaxSealedBundled = MaxStreamBytes - sealOverhead - sealPadding - streamHead - BundledOverhead

	// flagForwards is the bit of BundleAck.Forwards. The other bits are ignored.
	flagForwards = 1
)

var (
	errBundleLong = &Error{Layer: LayerStream, Reason: "bundle too long"}
	errBundleCut  = &Error{Layer: LayerCompound, Reason: "message longer than its bundle"}
)

// A Bundle is a sequence of user messages, each after its length.
type Bundle []byte

// Add appends a message, and returns the extended Bundle.
func (b Bundle) Add(msg []byte) Bundle {
	return append(binary.AppendUvarint(b, uint64(len(msg))), msg...)
}

// AppendHead appends what precedes b on a stream, and returns the extended slice.
func (b Bundle) AppendHead(head []byte) []byte {
	return binary.BigEndian.AppendUint32(append(head, byte(TypeBundle)), uint32(len(b)))
}

// All iterates over the messages, which alias b.
func (b Bundle) All(yield func(msg []byte) bool) {
	for msg, rest, ok := b.cut(); ok && yield(msg); {
		msg, rest, ok = rest.cut()
	}
}

// cut splits off the first message. ok is false if b does not begin with one.
func (b Bundle) cut() (msg []byte, rest Bundle, ok bool) {
	length, n := binary.Uvarint(b)
	if n <= 0 || length > uint64(len(b)-n) {
		return nil, nil, false
	}
	end := n + int(length)
	return b[n:end:end], b[end:], true
}

// check returns an error unless b consists of whole messages, within the limits.
func (b Bundle) check() error {
	for rest, ok := b, true; len(rest) > 0; {
		if _, rest, ok = rest.cut(); !ok {
			return errBundleCut
		}
		if len(rest) > 0 && len(b) > MaxBundleBytes {
			return errBundleLong
		}
	}
	return nil
}

// Bundle reads a bundle. Next must have returned TypeBundle.
func (s *StreamReader) Bundle() (Bundle, error) {
	head, err := s.msg.take(streamHead - 1) // Next has read the type
	if err != nil {
		return nil, err
	}
	length := binary.BigEndian.Uint32(head)
	if length > MaxStreamBytes+BundledOverhead {
		return nil, errBundleLong
	}
	b, err := s.msg.take(int(length))
	if err != nil {
		return nil, err
	}
	if err := Bundle(b).check(); err != nil {
		return nil, err
	}
	return b, nil
}

// BundleAck says that the application has handled a Bundle. It also answers a
// Ping with OffersBundles.
type BundleAck struct {
	Forwards bool // the node passes new messages on in bundles of its own
}

// Append appends the encoded message, including its type byte, and returns the
// extended slice.
func (x BundleAck) Append(b []byte) []byte {
	return append(b, byte(TypeBundleAck), flagForwards*count(x.Forwards))
}

// BundleAck reads the ack of a bundle. Next must have returned TypeBundleAck.
func (s *StreamReader) BundleAck() (BundleAck, error) {
	flags, err := s.msg.take(1)
	if err != nil {
		return BundleAck{}, err
	}
	return BundleAck{Forwards: flags[0]&flagForwards != 0}, nil
}
