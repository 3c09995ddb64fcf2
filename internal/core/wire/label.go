package wire

import "strconv"

// MaxLabel is the maximum length of a label, whose length field is one byte.
const MaxLabel = 255

// labelOverhead is the size of a label header without the label.
const labelOverhead = 2

var (
	errLabelLong  = &Error{Layer: LayerLabel, Reason: "label over 255 bytes"}
	errLabelEmpty = &Error{Layer: LayerLabel, Reason: "header with an empty label"}
	errLabelCut   = &Error{Layer: LayerLabel, Reason: "truncated header"}
)

// ForeignLabel is the label of a message from another cluster, as an error.
type ForeignLabel string

// Error implements error.
func (l ForeignLabel) Error() string {
	if l == "" {
		return "the sender has no label"
	}
	return "the sender has the label " + strconv.Quote(string(l))
}

// AppendLabel appends the label header of a packet or stream. An empty label
// has no header. It returns an error if label is longer than MaxLabel.
func AppendLabel(dst []byte, label string) ([]byte, error) {
	switch n := len(label); {
	case n == 0:
		return dst, nil
	case n > MaxLabel:
		return dst, errLabelLong
	default:
		dst = append(dst, byte(TypeLabel), byte(n))
		return append(dst, label...), nil
	}
}

// StripLabel splits a packet into its label and the remaining bytes, which both
// alias packet. The label is nil if the packet has no label header.
func StripLabel(packet []byte) (label, rest []byte, err error) {
	if len(packet) == 0 || Type(packet[0]) != TypeLabel {
		return nil, packet, nil
	}
	if len(packet) < labelOverhead {
		return nil, nil, errLabelCut
	}
	n := int(packet[1])
	if n == 0 {
		return nil, nil, errLabelEmpty
	}
	end := labelOverhead + n
	if len(packet) < end {
		return nil, nil, errLabelCut
	}
	return packet[labelOverhead:end:end], packet[end:], nil
}
