package wire

import "slices"

const (
	nonceSize = len(Nonce{})
	tagSize   = 16 // of the authentication tag of AES-GCM
	// sealPadding is the block size of encryption version 0, which pads the
	// plaintext with 1 to 16 bytes.
	sealPadding = 16
	// sealOverhead is the number of bytes that encryption version 1 adds:
	// version, nonce and tag.
	sealOverhead = 1 + nonceSize + tagSize
	// maxSealVersion is the highest encryption version. Version 0 pads the
	// plaintext, version 1 does not.
	maxSealVersion = 1
)

var (
	errSealVersion = &Error{Layer: LayerSeal, Reason: "unknown encryption version"}
	errSealShort   = &Error{Layer: LayerSeal, Reason: "too short for an encrypted message"}
	errSealKey     = &Error{Layer: LayerSeal, Reason: "no installed key decrypts the message"}
	errSealPadding = &Error{Layer: LayerSeal, Reason: "padding longer than the message"}
	errSealNonce   = &Error{Layer: LayerSeal, Reason: "missing nonce"}
)

// beginSeal appends the header of an encrypted message: encryption version and
// nonce. The caller then appends the plaintext and calls endSeal.
func beginSeal(b []byte, version uint8, nonce *Nonce) []byte {
	b = append(b, version)
	return append(b, nonce[:]...)
}

// endSeal encrypts the plaintext in place and appends the authentication tag.
// start is the position in b of the header that beginSeal has appended. All
// bytes after the header are plaintext. aad is authenticated, but not encrypted
// or appended.
func endSeal(b []byte, start int, k *Key, aad []byte) []byte {
	plain := start + 1 + nonceSize // where the plaintext begins
	if b[start] == 0 {             // encryption version 0
		pad := sealPadding - (len(b)-plain)%sealPadding
		for range pad {
			b = append(b, byte(pad))
		}
	}
	// With enough capacity for the tag, Seal works in place and does not
	// allocate.
	b = slices.Grow(b, tagSize)
	nonce := b[start+1 : plain : plain]
	return k.secret().aead.Seal(b[:plain], nonce, b[plain:], aad)
}

// MaxKeys is the number of keys that a node reads from a file, or accepts from
// other members. It tries all of them for a message that it cannot decrypt. A
// rotation needs two or three, so the limit only stops a wrong file or a
// runaway program.
const MaxKeys = 1000

// sealedSize returns the size of an encrypted message with n bytes of
// plaintext.
func sealedSize(version uint8, n int) int {
	if version == 0 {
		n += sealPadding - n%sealPadding
	}
	return n + sealOverhead
}

// checkSealed checks the version and the length of an encrypted message.
func checkSealed(sealed []byte) error {
	switch {
	case len(sealed) == 0:
		return errSealShort
	case sealed[0] > maxSealVersion:
		return errSealVersion
	case sealed[0] == 0 && len(sealed) < sealOverhead+sealPadding, len(sealed) < sealOverhead:
		return errSealShort
	default:
		return nil
	}
}

// openSeal decrypts sealed with the first matching key and appends the
// plaintext to dst. With several keys, the memory after dst must not overlap
// sealed, because a key that does not match overwrites this memory with zeros.
// A single key can decrypt in place: dst must then end where the ciphertext
// begins.
func openSeal(dst, sealed, aad []byte, keys []*Key) ([]byte, error) {
	if err := checkSealed(sealed); err != nil {
		return dst, err
	}
	nonce, ciphertext := sealed[1:1+nonceSize], sealed[1+nonceSize:]
	for _, k := range keys {
		opened, err := k.secret().aead.Open(dst, nonce, ciphertext, aad)
		if err != nil {
			continue
		}
		if sealed[0] == 0 {
			return unpad(opened, len(dst))
		}
		return opened, nil
	}
	return dst, errSealKey
}

// unpad removes the padding from the plaintext, which begins at b[start]. The
// last byte is the length of the padding. As in hashicorp/memberlist, this
// length may be 0 or more than sealPadding.
func unpad(b []byte, start int) ([]byte, error) {
	if len(b) == start {
		return b[:start], errSealPadding
	}
	n := int(b[len(b)-1])
	if n > len(b)-start {
		return b[:start], errSealPadding
	}
	return b[:len(b)-n], nil
}
