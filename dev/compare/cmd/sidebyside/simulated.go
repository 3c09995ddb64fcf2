package main

import (
	"bytes"
	"fmt"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// hashicorp/memberlist (the reference) does not export the functions that
// encode and decode its messages. The benchmarks simulate these functions with
// go-msgpack v2.1.5, which the reference uses.
//
// The simulation allocates memory as often as a running node of the reference.
// Each message needs a new MsgpackHandle, a new buffer, and a new encoder or
// decoder. All members in a push/pull share them. Each decoded message or
// member needs a new struct.
//
// simulated_test.go compares the number of allocations.

// encoder is a go-msgpack encoder with its buffer.
type encoder struct {
	buf     bytes.Buffer
	msgpack *codec.Encoder
}

func newEncoder() *encoder {
	e := new(encoder)
	e.msgpack = codec.NewEncoder(&e.buf, new(codec.MsgpackHandle))
	return e
}

// encode replaces the contents of the buffer by the encoded message.
func (e *encoder) encode(m message) error {
	e.buf.Reset()
	if !m.isMember {
		e.buf.WriteByte(byte(m.typ))
	}
	return e.msgpack.Encode(m.msgpack)
}

// decoder is a go-msgpack decoder with its input.
type decoder struct {
	body    bytes.Reader
	msgpack *codec.Decoder
}

func newDecoder() *decoder {
	d := new(decoder)
	d.msgpack = codec.NewDecoder(&d.body, new(codec.MsgpackHandle))
	return d
}

// decode decodes body, a message without its type byte, into target.
func (d *decoder) decode(body []byte, target any) error {
	d.body.Reset(body)
	return d.msgpack.Decode(target)
}

// checkSameBytes checks that package wire and go-msgpack encode the message to
// the same bytes, and that go-msgpack can decode them.
func (m message) checkSameBytes() error {
	e := newEncoder()
	if err := e.encode(m); err != nil {
		return err
	}
	if ours := m.encode(nil); !bytes.Equal(ours, e.buf.Bytes()) {
		return fmt.Errorf("the codecs produce different bytes: %x and %x", ours, e.buf.Bytes())
	}
	return newDecoder().decode(m.body(), m.newTarget())
}

// measureReference is measure for the simulated codec of hashicorp/memberlist.
func (m message) measureReference() []float64 {
	e, d, body := newEncoder(), newDecoder(), m.body()
	return []float64{
		nsPerOp(func(n int) {
			for range n {
				if !m.isMember {
					e = newEncoder()
				}
				_ = e.encode(m)
			}
		}),
		nsPerOp(func(n int) {
			for range n {
				if !m.isMember {
					d = newDecoder()
				}
				_ = d.decode(body, m.newTarget())
			}
		}),
	}
}

// measureReferenceReusing is measureReference, but it reuses the encoder, the
// decoder and the decoded struct.
func (m message) measureReferenceReusing() []float64 {
	e, d, body, target := newEncoder(), newDecoder(), m.body(), m.newTarget()
	return []float64{
		nsPerOp(func(n int) {
			for range n {
				_ = e.encode(m)
			}
		}),
		nsPerOp(func(n int) {
			for range n {
				_ = d.decode(body, target)
			}
		}),
	}
}
