package wire

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/subtle"
	"fmt"
	"io"
)

// Nonce is an AES-GCM nonce. It must never be used twice with the same key.
type Nonce = [12]byte

// Key is an AES-GCM key. It is immutable and safe for concurrent use.
type Key struct {
	// secret is a function so that package fmt cannot print the key. If a
	// struct has a Key in an unexported field, fmt does not call Format,
	// but prints the contents of the Key by reflection. Of a function it
	// prints only the address.
	secret func() *secret
}

type secret struct {
	raw  []byte
	aead cipher.AEAD
}

// NewKey returns a Key with a copy of raw, which must have 16, 24 or 32 bytes
// for AES-128, AES-192 or AES-256.
func NewKey(raw []byte) (*Key, error) {
	block, err := aes.NewCipher(raw)
	if err != nil {
		return nil, fmt.Errorf("invalid key size %d: must be 16, 24 or 32 bytes", len(raw))
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		return nil, fmt.Errorf("AES-GCM: %w", err)
	}
	s := &secret{raw: bytes.Clone(raw), aead: aead}
	return &Key{secret: func() *secret { return s }}, nil
}

// Bytes returns a copy of the key's bytes.
func (k *Key) Bytes() []byte {
	return bytes.Clone(k.secret().raw)
}

// Equal reports whether the key has the given bytes. It compares them in constant
// time.
func (k *Key) Equal(key []byte) bool { return subtle.ConstantTimeCompare(k.secret().raw, key) == 1 }

// String returns the type of the key. It does not reveal the key.
func (k Key) String() string {
	if k.secret == nil {
		return "no key"
	}
	return fmt.Sprintf("AES-%d key", len(k.secret().raw)*8)
}

// Format implements fmt.Formatter. For every verb it prints the result of
// String, so that no format string reveals the key.
func (k Key) Format(f fmt.State, _ rune) {
	// fmt.State has no way to report a write error.
	_, _ = io.WriteString(f, k.String())
}
