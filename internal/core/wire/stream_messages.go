package wire

// UserHeader precedes a user message of UserMsgLen bytes on a stream. User
// messages in packets have no header. Decoding does not check UserMsgLen;
// StreamReader.UserHeader does.
type UserHeader struct {
	UserMsgLen int
	// ID identifies the message if the sender expects an acknowledgement.
	// The acknowledgement is an Ack whose SeqNo is the lower 32 bits of the
	// ID. An ID of 0 is not sent. hashicorp/memberlist ignores the field.
	ID uint64 `codec:",omitempty"`
}

// Append appends the encoded header, including the type byte TypeUser, and
// returns the extended slice.
func (x *UserHeader) Append(b []byte) []byte {
	if x.ID == 0 {
		b = append(b, byte(TypeUser), fixMap|1)
	} else {
		b = append(b, byte(TypeUser), fixMap|2)
		b = appendUint64(append(b, keyID...), x.ID)
	}
	return appendInt(append(b, keyUserMsgLen...), x.UserMsgLen)
}

// Decode decodes body, the bytes after the type byte. It ignores trailing
// bytes. On error x is unchanged.
func (x *UserHeader) Decode(body []byte) error {
	_, err := x.DecodeNext(body)
	return err
}

// DecodeNext is like Decode but returns the bytes that follow the message. The
// error wraps ErrShort if b ends inside the message.
func (x *UserHeader) DecodeNext(b []byte) (rest []byte, err error) {
	var m UserHeader
	r, fields := readMapLen(b)
	if fields == 2 {
		r = r.key(keyID)
		m.ID, r = r.uint64()
	} else if fields != 1 {
		r = nil
	}
	r = r.key(keyUserMsgLen)
	m.UserMsgLen, r = r.int()
	if r == nil { // invalid, or encoded differently than by Append
		return decodeGeneric(b, x)
	}
	*x = m
	return r, nil
}

// ErrorReply is the response to a refused request on a stream.
type ErrorReply struct {
	Error string // the reason
}

// Append appends the encoded message, including its type byte, and returns the
// extended slice.
func (x *ErrorReply) Append(b []byte) []byte {
	b = append(b, byte(TypeError), fixMap|1)
	return appendText(append(b, keyError...), x.Error)
}

// Decode decodes body, the bytes after the type byte. It ignores trailing
// bytes. On error x is unchanged.
func (x *ErrorReply) Decode(body []byte) error {
	_, err := x.DecodeNext(body)
	return err
}

// DecodeNext is like Decode but returns the bytes that follow the message. The
// error wraps ErrShort if b ends inside the message.
func (x *ErrorReply) DecodeNext(b []byte) (rest []byte, err error) {
	var m ErrorReply
	r := readMap(b, 1)
	r = r.key(keyError)
	m.Error, r = r.text()
	if r == nil { // invalid, or encoded differently than by Append
		return decodeGeneric(b, x)
	}
	*x = m
	return r, nil
}
