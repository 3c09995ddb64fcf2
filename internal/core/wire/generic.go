package wire

import (
	"bytes"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// msgpackHandle is the configuration of go-msgpack. It must not be modified.
// MaxInitLen prevents go-msgpack from growing long byte slices in many small
// steps. The high value is safe because valueSize has verified all lengths
// before go-msgpack is called.
var msgpackHandle = func() *codec.MsgpackHandle {
	h := new(codec.MsgpackHandle)
	h.MaxInitLen = 1 << 30
	return h
}()

// decodeGeneric decodes the msgpack value at the start of b. It accepts all
// valid encodings: unordered and unknown fields, structs encoded as arrays, all
// string and integer formats, and nil. It returns the bytes that follow the
// value. It copies the decoded data and allocates about half a KiB plus a small
// multiple of the value's size. On error *x is unchanged.
func decodeGeneric[T any](b []byte, x *T) (rest []byte, err error) {
	return decodeGenericWith(new(genericDecoder), b, x)
}

// genericDecoder holds the memory of decodeGeneric, about half a KiB, for
// callers that decode many values. The zero value is ready to use.
type genericDecoder struct {
	in  bytes.Reader
	dec *codec.Decoder
}

// decodeGenericWith is decodeGeneric with the memory of d.
func decodeGenericWith[T any](d *genericDecoder, b []byte, x *T) (rest []byte, err error) {
	n, err := valueSize(b)
	if err != nil {
		return nil, err
	}
	// go-msgpack reads from an io.Reader, as in hashicorp/memberlist,
	// because its decoder for byte slices fails on empty extensions.
	d.in.Reset(b[:n])
	if d.dec == nil {
		d.dec = codec.NewDecoder(&d.in, msgpackHandle)
	} else {
		d.dec.Reset(&d.in)
	}
	v := new(T)
	if err := d.dec.Decode(v); err != nil {
		return nil, &Error{Layer: LayerMessage, Reason: "malformed", Err: err}
	}
	*x = *v
	return b[n:], nil
}
