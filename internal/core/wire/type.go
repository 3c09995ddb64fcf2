package wire

import "strconv"

// Type is the first byte of a message.
type Type byte

// The message types of the protocol.
const (
	TypePing         Type = 0
	TypeIndirectPing Type = 1
	TypeAck          Type = 2
	TypeSuspect      Type = 3
	TypeAlive        Type = 4
	TypeDead         Type = 5
	TypePushPull     Type = 6
	TypeCompound     Type = 7
	TypeUser         Type = 8
	TypeCompressed   Type = 9
	TypeEncrypted    Type = 10
	TypeNack         Type = 11
	TypeChecksum     Type = 12
	TypeError        Type = 13
	// TypeAckedUser is a user message on a stream. The receiver must
	// acknowledge it. hashicorp/memberlist refuses this type. The number is
	// high because future versions of hashicorp/memberlist may use the
	// numbers after TypeError.
	TypeAckedUser Type = 200
	TypeBundle    Type = 202 // 201 is Goodbye
	TypeBundleAck Type = 203
	TypeLabel     Type = 244
)

var typeNames = [...]string{
	TypePing:         "ping",
	TypeIndirectPing: "indirect ping",
	TypeAck:          "ack",
	TypeSuspect:      "suspect",
	TypeAlive:        "alive",
	TypeDead:         "dead",
	TypePushPull:     "push/pull",
	TypeCompound:     "compound",
	TypeUser:         "user",
	TypeCompressed:   "compressed",
	TypeEncrypted:    "encrypted",
	TypeNack:         "nack",
	TypeChecksum:     "checksum",
	TypeError:        "error",
}

// String returns the type's name in lower case, or its number if it has no
// name.
func (t Type) String() string {
	switch {
	case int(t) < len(typeNames):
		return typeNames[t]
	case t == TypeAckedUser:
		return "acknowledged user"
	case t == TypeBundle:
		return "bundle"
	case t == TypeBundleAck:
		return "bundle ack"
	case t == TypeLabel:
		return "label"
	default:
		return "type " + strconv.Itoa(int(t))
	}
}

// Versions holds the minimum, maximum and current versions of the protocol (P)
// and of the application's delegate protocol (D).
type Versions struct {
	PMin, PMax, PCur uint8
	DMin, DMax, DCur uint8
}

// versionsLen is the encoded size of Versions.
const versionsLen = 6

// Append appends the encoded versions, six bytes, and returns the extended
// slice.
func (v Versions) Append(b []byte) []byte {
	return append(b, v.PMin, v.PMax, v.PCur, v.DMin, v.DMax, v.DCur)
}

// ParseVersions decodes the result of Append. It returns false if b has fewer
// than six bytes. It ignores additional bytes. It does not check the versions.
func ParseVersions(b []byte) (Versions, bool) {
	if len(b) < versionsLen {
		return Versions{}, false
	}
	return Versions{
		PMin: b[0], PMax: b[1], PCur: b[2],
		DMin: b[3], DMax: b[4], DCur: b[5],
	}, true
}
