package memberlist

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// Keyring holds encryption keys. Messages are encrypted with the primary key.
// Received messages may be encrypted with any key of the Keyring. To change
// keys while the cluster runs, call [Keyring.AddKey] on all nodes, then
// [Keyring.UseKey] on all, then [Keyring.RemoveKey] on all.
//
// The zero value has no keys. All methods are safe for concurrent use. Changes
// take effect on the next packet. Keys are copied.
type Keyring struct {
	// ring contains the keys, the primary key first. A change replaces the
	// whole slice, so that readers need no lock.
	ring atomic.Pointer[[]*wire.Key]

	// log is the logger of the node that uses the Keyring, or nil.
	log atomic.Pointer[slog.Logger]
}

// errNoPrimary is returned by NewKeyring for keys without a primary key.
var errNoPrimary = withWords(errors.New("keyring: no primary key"), wordsNoPrimary)

// NewKeyring returns a [Keyring] that contains primaryKey and the given keys.
// keys may contain the primary key too. NewKeyring returns an error if a key is
// invalid, or if there are keys but no primary key.
func NewKeyring(keys [][]byte, primaryKey []byte) (*Keyring, error) {
	if len(primaryKey) == 0 {
		if len(keys) > 0 {
			return nil, errNoPrimary
		}
		return new(Keyring), nil
	}
	ring, err := appendKey(nil, primaryKey)
	for _, key := range keys {
		if err == nil {
			ring, err = appendKey(ring, key)
		}
	}
	if err != nil {
		return nil, err
	}
	k := new(Keyring)
	k.ring.Store(&ring)
	return k, nil
}

// appendKey appends a key to ring, unless ring contains it.
func appendKey(ring []*wire.Key, key []byte) ([]*wire.Key, error) {
	if err := ValidateKey(key); err != nil {
		return nil, fmt.Errorf("keyring: add: %w", err)
	}
	if indexOfKey(ring, key) >= 0 {
		return ring, nil
	}
	added, err := wire.NewKey(key)
	if err != nil {
		return nil, fmt.Errorf("keyring: add: %w", err)
	}
	return append(ring, added), nil
}

// ValidateKey returns an error unless the key has 16, 24 or 32 bytes, for
// AES-128, AES-192 or AES-256.
func ValidateKey(key []byte) error {
	if isKeyLen(len(key)) {
		return nil
	}
	err := fmt.Errorf("a key has 16, 24 or 32 bytes, not %d", len(key))
	if decodeKey(strings.TrimSpace(string(key))) != nil {
		err = fmt.Errorf("%w: this one is in hexadecimal or base64, so decode it with ParseKeyring", err)
	}
	return withWords(err, wordsKeySize)
}

func isKeyLen(bytes int) bool { return bytes == 16 || bytes == 24 || bytes == 32 }

// AddKey adds a key. The first key becomes the primary one. Adding a key again
// has no effect.
//
// The key is raw bytes, as in hashicorp/memberlist. If it is text in hexadecimal
// or base64, the text itself becomes the key, and the node logs a warning:
// [ParseKeyring] decodes such text.
func (k *Keyring) AddKey(key []byte) error {
	err := k.change(func(ring []*wire.Key) ([]*wire.Key, error) { return appendKey(slices.Clip(ring), key) })
	if err == nil && isEncodedKey(key) {
		if log := k.log.Load(); log != nil {
			log.Warn("the key that was added to the Keyring " + usedAsText)
		}
	}
	return err
}

// UseKey makes a key primary. It returns an error if the key is not in the
// Keyring.
func (k *Keyring) UseKey(key []byte) error {
	return k.change(func(ring []*wire.Key) ([]*wire.Key, error) {
		i := indexOfKey(ring, key)
		if i < 0 {
			return nil, withWords(fmt.Errorf("keyring: use: the key is not in the keyring%s", decodedHint(ring, key)), wordsUnknownKey)
		}
		others := slices.Delete(slices.Clone(ring), i, i+1)
		return append([]*wire.Key{ring[i]}, others...), nil
	})
}

// addPrimary adds a key and makes it the primary one.
func (k *Keyring) addPrimary(key []byte) error {
	if err := k.AddKey(key); err != nil {
		return err
	}
	return k.UseKey(key)
}

// RemoveKey removes a key. It returns an error for the primary key, and for the
// text of a key in hexadecimal or base64. Removing any other unknown key has no
// effect.
func (k *Keyring) RemoveKey(key []byte) error {
	return k.change(func(ring []*wire.Key) ([]*wire.Key, error) {
		switch i := indexOfKey(ring, key); i {
		case -1:
			if hint := decodedHint(ring, key); hint != "" {
				return nil, fmt.Errorf("keyring: remove: the key is not in the keyring%s", hint)
			}
			return ring, nil
		case 0:
			return nil, withWords(errors.New("keyring: remove: not allowed for the primary key"), wordsRemovePrimary)
		default:
			return slices.Delete(slices.Clone(ring), i, i+1), nil
		}
	})
}

// GetKeys returns a copy of all keys, the primary one first.
func (k *Keyring) GetKeys() [][]byte {
	ring := k.keys()
	keys := make([][]byte, 0, len(ring))
	for _, key := range ring {
		keys = append(keys, key.Bytes())
	}
	return keys
}

// GetPrimaryKey returns a copy of the primary key, or nil if there is none.
func (k *Keyring) GetPrimaryKey() (key []byte) {
	if first := k.primary(); first != nil {
		return first.Bytes()
	}
	return nil
}

// String returns the number of keys, such as "Keyring(2 keys)".
func (k *Keyring) String() string { return fmt.Sprintf("Keyring(%d keys)", len(k.keys())) }

// keys returns the keys, the primary one first. They must not be modified. A
// nil Keyring has none.
func (k *Keyring) keys() []*wire.Key {
	if k == nil {
		return nil
	}
	if ring := k.ring.Load(); ring != nil {
		return *ring
	}
	return nil
}

// primary returns the primary key, or nil.
func (k *Keyring) primary() *wire.Key {
	if ring := k.keys(); len(ring) > 0 {
		return ring[0]
	}
	return nil
}

// change replaces the keys by the result of f. f must not modify its argument.
// If the keys change concurrently, f is called again.
func (k *Keyring) change(f func(ring []*wire.Key) ([]*wire.Key, error)) error {
	if k == nil { // the Keyring of a Config without encryption
		return errors.New("keyring: there is none")
	}
	for {
		before := k.ring.Load()
		var ring []*wire.Key
		if before != nil {
			ring = *before
		}
		after, err := f(ring)
		if err != nil {
			return err
		}
		if k.ring.CompareAndSwap(before, &after) {
			return nil
		}
	}
}

// decodedHint returns the end of an error for a key that is not in ring: what to
// do if ring has the key of which this one is the text, or else "".
func decodedHint(ring []*wire.Key, key []byte) string {
	if decoded := decodeKey(strings.TrimSpace(string(key))); decoded != nil && indexOfKey(ring, decoded) >= 0 {
		return ", but it is the text of one that is: decode it with ParseKeyring"
	}
	return ""
}

// indexOfKey returns the index of a key, or -1.
func indexOfKey(ring []*wire.Key, key []byte) int {
	return slices.IndexFunc(ring, func(k *wire.Key) bool { return k.Equal(key) })
}

// SecretKey is an encryption key. Packages fmt and log/slog print only its
// length. A SecretKey and a []byte can be assigned to each other.
type SecretKey []byte

// Format prints the length of the key for all verbs.
func (k SecretKey) Format(f fmt.State, _ rune) {
	fmt.Fprintf(f, "(%d bytes)", len(k))
}

// LogValue returns the length of the key.
func (k SecretKey) LogValue() slog.Value { return slog.StringValue(fmt.Sprint(k)) }
