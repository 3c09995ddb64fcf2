// Package vectors reads the files of testdata/vectors. A vector is a packet or
// stream that a node of hashicorp/memberlist has sent or received.
package vectors

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
)

// Vector is a recorded packet or stream. All bytes are in hexadecimal.
type Vector struct {
	Name   string
	Note   string
	Source string // "captured" if a node has sent the vector, "crafted" if it was made for the tests
	Kind   string // "packet" or "stream"
	Config Config

	// Direction begins with "fed" if the recorded node has received the vector.
	// It is "sent" for packets from this node, "dialer_to_listener" for
	// requests on a stream, and "listener_to_dialer" for replies.
	Direction string

	Verdict string // summary of the reaction to a crafted vector

	// ReplayResult is the reaction to a captured vector. To record it, the
	// vector was sent to another node of the reference.
	ReplayResult string `json:"fed_back"`

	// A short vector is stored in Hex. If it contains repetitions, it is stored
	// in HexRuns: each pair has some bytes and the number of their repetitions.
	// Of a long vector, only the first bytes (HexHead), the length and the
	// SHA-256 hash are stored.
	Hex     string
	HexRuns [][2]any `json:"hex_runs"`
	HexHead string   `json:"hex_head"`
	Len     int
	SHA256  string

	Innermost string          `json:"innermost_hex"`    // the message that nested compound messages repeat
	Setup     []string        `json:"setup_fed_before"` // packets that the node has received before the vector
	InReplyTo string          `json:"in_reply_to_hex"`  // the request to which the vector is the reply
	Decoded   json.RawMessage // the decoded bytes
	Observed  json.RawMessage // the reaction of the node
}

// Config is the configuration of the recorded node. Keys are in hexadecimal.
// PeerPMax and PeerName belong to the member to which a packet was sent: the
// highest protocol version that it supports, and its name.
type Config struct {
	Codec           string // the version of go-msgpack
	ProtocolVersion uint8  `json:"protocol_version"`
	Label           string
	Key             string
	ExtraKey        string `json:"extra_key_1"`
	Compression     bool
	NodeName        *string `json:"node_name"`
	Verify          *bool   `json:"verify_incoming"`
	VerifyOut       *bool   `json:"verify_outgoing"`
	SkipLabel       bool    `json:"skip_inbound_label_check"`
	AdvertisePort   *int    `json:"advertise_port"`
	AdvertiseAddr   string  `json:"advertise_addr"`
	PeerPMax        uint8   `json:"peer_pmax"`
	PeerName        string  `json:"peer_name"`
}

// Read returns the vectors in a file.
func Read(file string) (all []Vector, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return all, nil
}

// Bytes returns the bytes of the vector. For a long vector, which is not stored
// completely, it returns nil and false.
func (v *Vector) Bytes() (b []byte, complete bool) {
	if v.HexHead != "" {
		return nil, false
	}
	for _, run := range v.HexRuns {
		b = append(b, bytes.Repeat(Unhex(run[0].(string)), int(run[1].(float64)))...)
	}
	return append(b, Unhex(v.Hex)...), true
}

// Unhex decodes hexadecimal bytes. It panics if s is invalid.
func Unhex(s string) []byte {
	b, err := hex.DecodeString(s)
	if err != nil {
		panic(err)
	}
	return b
}
