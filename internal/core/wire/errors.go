package wire

import "errors"

// Layer is the part of the format that an error is about, such as the
// encryption. Metrics count discarded data by layer.
type Layer uint8

// The layers, roughly from the outermost to the innermost.
const (
	LayerLabel Layer = iota + 1
	LayerSeal        // encryption
	LayerChecksum
	LayerCompression
	LayerCompound // several messages in one
	LayerMessage  // type and encoding of a message
	LayerStream   // reading of streams: declared lengths, memory limits, read errors
	// LayerPolicy is for valid data that the configuration does not allow:
	// plaintext if encryption is required, encrypted messages without keys.
	LayerPolicy
)

var layerNames = [...]string{
	LayerLabel:       "label",
	LayerSeal:        "seal",
	LayerChecksum:    "checksum",
	LayerCompression: "compression",
	LayerCompound:    "compound",
	LayerMessage:     "message",
	LayerStream:      "stream",
	LayerPolicy:      "policy",
}

// String returns the layer's name in lower case. It is used as a metric label.
func (l Layer) String() string {
	if int(l) < len(layerNames) && layerNames[l] != "" {
		return layerNames[l]
	}
	return "unknown"
}

// ErrShort means that the data ends inside a value and that more bytes may
// complete it. Decoders wrap it in an Error; use errors.Is.
var ErrShort = errors.New("unexpected end of data")

// The errors of LayerPolicy.
var (
	ErrNoKeys    = &Error{Layer: LayerPolicy, Reason: "encrypted message but no keys configured"}
	ErrNotSealed = &Error{Layer: LayerPolicy, Reason: "plaintext message but encryption is required"}
)

// ErrSealTooLarge is the error for an encrypted message above MaxStreamBytes.
var ErrSealTooLarge = &Error{Layer: LayerSeal, Reason: "encrypted message too large"}

// IsWrongKey reports whether err means that no key decrypts a message.
func IsWrongKey(err error) bool {
	var invalid *Error
	return errors.As(err, &invalid) && invalid.Layer == LayerSeal && invalid != ErrSealTooLarge
}

// Error is an error in received data, or in data to be sent. Reason is a
// constant that can be used as a metric label. Err is the cause and may be nil.
type Error struct {
	Layer  Layer
	Reason string
	Err    error

	// Need is set if Err is ErrShort. It is the minimum number of missing
	// bytes. A peer can make it arbitrarily large, so it must not be used to
	// allocate memory.
	Need int
}

// Error returns layer, reason and cause, outermost first.
func (e *Error) Error() string {
	text := e.Layer.String() + ": " + e.Reason
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// NeedsReply reports whether the peer gets an ErrorReply if this error occurs
// while a stream is read. If not, the connection is closed without a reply.
func (e *Error) NeedsReply() bool {
	switch e.Layer {
	case LayerSeal, LayerCompression, LayerPolicy:
		return !errors.Is(e.Err, ErrShort)
	default:
		return false
	}
}
