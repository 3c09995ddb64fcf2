package memberlist

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/memberlist/memberlist/internal/text"
)

// ParseKeyring returns a Keyring with the keys in the content of a file, an
// environment variable or a flag. The first key is the primary one. These forms
// are accepted:
//
//   - Keys in hexadecimal or base64, as "openssl rand" prints them. They may be
//     quoted, and separated by spaces, commas or line ends. Base64 may be
//     URL-safe, and without padding. The rest of a line after # is a comment.
//   - The keyring file of Serf, a JSON list of such keys.
//   - A single key of 16, 24 or 32 raw bytes.
//
// 32 hexadecimal digits are a key of 16 bytes. Any other 32 letters and digits
// are a key of 24 bytes in base64, not one of 32 raw bytes.
//
// The maximum is 1,000 keys, because a node tries all of them for a message that
// it cannot decrypt. An error names the line with the problem. It never contains a key.
func ParseKeyring(content []byte) (*Keyring, error) {
	var keys [][]byte
	text, err := text.Decode(content)
	if err == nil {
		keys, err = decodeKeys(text)
	}
	if err != nil {
		raw := rawKey(string(content))
		if raw == nil {
			raw = rawKey(text) // without a byte order mark
		}
		if raw == nil {
			return nil, fmt.Errorf("keyring: %w", err)
		}
		keys = [][]byte{raw}
	}
	if len(keys) == 0 {
		return nil, errors.New("keyring: there is no key")
	}
	if len(keys) > maxParsedKeys {
		return nil, fmt.Errorf("keyring: there are %d keys, but the maximum is %d", len(keys), maxParsedKeys)
	}
	return NewKeyring(keys, keys[0])
}

// maxParsedKeys is the maximum number of keys for ParseKeyring.
const maxParsedKeys = 1000

// decodeKeys decodes all keys in a text.
func decodeKeys(text string) (keys [][]byte, err error) {
	// Spaces, line ends and the punctuation of a JSON list ("Example Keyring
	// File" in the documentation of Serf) are no part of a key.
	isSeparator := func(r rune) bool {
		return r == ' ' || !unicode.IsPrint(r) || strings.ContainsRune(`[],;"'“”‘’`, r)
	}
	number := 0
	for line := range strings.Lines(text) {
		number++
		line, _, _ = strings.Cut(line, "#")
		for _, word := range strings.FieldsFunc(line, isSeparator) {
			key := decodeKey(word)
			if key == nil {
				return nil, fmt.Errorf("line %d: text of %d characters is not a key: a key has 32, 48 or 64 hexadecimal digits, "+
					"or 24, 32 or 44 characters in base64", number, len(word))
			}
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// decodeKey decodes a key in hexadecimal or base64 (RFC 4648). It returns nil
// if the text is not a key.
func decodeKey(text string) []byte {
	digits := strings.TrimPrefix(text, "0x")
	if key, err := hex.DecodeString(digits); err == nil && isKeyLen(len(key)) {
		return key
	}
	if looksHex(digits) {
		return nil
	}
	text = strings.TrimRight(strings.NewReplacer("-", "+", "_", "/").Replace(text), "=")
	if key, err := base64.RawStdEncoding.DecodeString(text); err == nil && isKeyLen(len(key)) {
		return key
	}
	return nil
}

// usedAsText is the warning for a key for which isEncodedKey returns true.
const usedAsText = "is text in hexadecimal or base64, which is used as it is: ParseKeyring decodes it"

// isEncodedKey reports whether a key of valid length is the text of another key.
// Such a key works, and programs for hashicorp/memberlist may use one. But nodes
// that decode the text have another key. A random key is text with a probability
// below 1e-17.
func isEncodedKey(key []byte) bool { return isKeyLen(len(key)) && decodeKey(string(key)) != nil }

// looksHex reports whether text is a key of 16 bytes in hexadecimal with up to
// four wrong characters. It could be decoded as base64, but a random key in
// base64 has only about eleven hexadecimal digits in 32 characters.
func looksHex(text string) bool {
	others := strings.Map(func(r rune) rune {
		if strings.ContainsRune("0123456789abcdefABCDEF", r) {
			return -1
		}
		return r
	}, text)
	return len(text) == 32 && len(others) <= 4
}

// rawKey returns a text as a key of raw bytes, without the line end that an
// editor may have added. It returns nil if the text has another length, or if
// it is probably an encoded key with a wrong character.
func rawKey(text string) []byte {
	for _, end := range []string{"", "\n", "\r\n"} {
		key, found := strings.CutSuffix(text, end)
		if found && isKeyLen(len(key)) && !looksHex(key) && !strings.HasSuffix(key, "=") {
			return []byte(key)
		}
	}
	return nil
}
