package wire

import (
	"encoding/binary"
	"errors"
	"io"
)

const (
	// MaxStreamBytes is the maximum size in bytes of an encrypted message, of
	// the user state and of a user message on a stream. hashicorp/memberlist
	// refuses longer ones, too.
	MaxStreamBytes = 20 << 20
	// maxStreamInflated is the maximum size of a decompressed message. It holds
	// a user state of the maximum size, and as much again for the members.
	maxStreamInflated = 40 << 20
	// maxStreamDeflated is the maximum size of a compressed message. LZW
	// can increase the size by half, and hashicorp/memberlist sends the
	// compressed form even if it is longer. 1 KiB is for the header.
	maxStreamDeflated = maxStreamInflated/2*3 + 1<<10
	// maxValue is the maximum size of any other value, such as a header, a row
	// or a ping. It is far above any real one, and bounds the memory for a
	// forged length.
	maxValue = 1 << 20

	// minPooled is the minimum size of a compressed push/pull message that is
	// decompressed into memory of the Pool. Shorter ones are cheap to allocate.
	minPooled = 8 << 10
	// MaxPooled is the maximum size of a buffer in a Pool: enough for the
	// state of a cluster of ten thousand members.
	MaxPooled = 2 << 20

	// streamHead is the size of the header of an encrypted message: type
	// byte and length.
	streamHead = 1 + 4
)

var (
	errSealNothing  = &Error{Layer: LayerSeal, Reason: "empty plaintext"}
	errDeflatedLong = &Error{Layer: LayerCompression, Reason: "compressed data too long"}
	errStreamType   = &Error{Layer: LayerStream, Reason: "type not allowed on streams"}
	errValueLong    = &Error{Layer: LayerStream, Reason: "value too long"}
	errUserLength   = &Error{Layer: LayerStream, Reason: "invalid length of user message"}
)

// StreamReader reads the messages that arrive on a stream. The returned data
// belongs to the caller and is never overwritten, unless the caller calls
// Rewind. A StreamReader is not safe for concurrent use.
type StreamReader struct {
	in        streamBuffer  // the data of the stream
	opened    streamBuffer  // the current message if it was encrypted or compressed
	msg       *streamBuffer // contains the current message: &in or &opened
	inflater  inflater
	pool      Pool
	rowReader rowReader
	header    UserHeader // the latest one; a local variable would be allocated
}

// Pool provides memory for push/pull messages, so that a StreamReader does not
// have to allocate it.
type Pool interface {
	// GetRows returns an empty slice, which may be nil.
	GetRows() []Row
	// GetText returns an empty slice, which may be nil.
	GetText() []byte
}

// StreamFrame contains the parameters to decrypt the messages on a stream.
type StreamFrame struct {
	// Keys are tried in order to decrypt messages.
	Keys []*Key
	// Verify refuses plaintext messages if there are keys.
	Verify bool
	// Label is the label at the start of the stream, or the local label if
	// the stream has none. The encryption authenticates it.
	Label string
}

// NewStreamReader returns a reader of the messages in r. Before the reader
// allocates memory, it calls budget with the number of bytes. If budget returns
// an error, reading fails with an error that wraps it. budget may be nil. The
// allocated memory depends on the received bytes, not on declared lengths.
func NewStreamReader(r io.Reader, budget func(grow int) error) *StreamReader {
	s := &StreamReader{in: streamBuffer{r: r, budget: budget}}
	s.msg = &s.in
	return s
}

// UsePool makes the reader take memory from a pool.
func (s *StreamReader) UsePool(p Pool) { s.pool = p }

// ReuseBuffer makes the reader use its buffer from the beginning again for the
// next message. This overwrites the data that the reader has returned, so the
// caller must not use this data any more. ReuseBuffer returns the size of the
// buffer. If the buffer has grown beyond limit or contains a part of the next
// message, ReuseBuffer changes nothing and returns 0.
func (s *StreamReader) ReuseBuffer(limit int) int {
	if w := &s.in; w.isPooled() || cap(w.buf) > max(firstChunk, limit) || len(w.unread()) > 0 {
		return 0
	}
	s.in.buf, s.in.pos = s.in.buf[:0], 0
	// Release all other memory: it is not part of the returned size.
	s.opened, s.msg, s.inflater = streamBuffer{}, &s.in, inflater{}
	return cap(s.in.buf)
}

// AllowAhead sets a function that is called before memory is allocated for the
// part of a long value that has not arrived yet. If it returns true, the budget
// function is not called for this memory. If it returns false, a smaller buffer
// is allocated, for which the budget function is called.
func (s *StreamReader) AllowAhead(f func(grow int) bool) { s.in.ahead = f }

// Missing returns how many bytes the reader is waiting for. It is meant for the
// Read method that the reader calls.
func (s *StreamReader) Missing() int { return s.in.want - len(s.in.unread()) }

// Label reads the label header at the start of the stream. It returns an empty
// string if there is none.
func (s *StreamReader) Label() (string, error) {
	switch err := s.in.waitFor(1); {
	case err == errStreamCut:
		return "", nil // the stream is empty: Next will return io.EOF
	case err != nil:
		return "", err
	case Type(s.in.unread()[0]) != TypeLabel:
		return "", nil
	}
	if err := s.in.waitFor(labelOverhead); err != nil {
		return "", err
	}
	n := int(s.in.unread()[1])
	if n == 0 {
		return "", errLabelEmpty
	}
	header, err := s.in.take(labelOverhead + n)
	if err != nil {
		return "", err
	}
	return string(header[labelOverhead:]), nil
}

// Wait waits for the first byte of the next message. At the end of the stream
// the error is io.EOF.
func (s *StreamReader) Wait() error {
	err := s.in.waitFor(1)
	if err == errStreamCut {
		return io.EOF
	}
	return err
}

// Next begins to read the next message and returns its type: TypePing, TypeAck,
// TypePushPull, TypeUser, TypeAckedUser, TypeBundle, TypeBundleAck or TypeError.
// sealed reports whether the message was encrypted. The caller then reads the
// message with the method for its type. At the end of the stream the error is
// io.EOF.
func (s *StreamReader) Next(f StreamFrame) (t Type, sealed bool, err error) {
	s.msg = &s.in
	if err := s.Wait(); err != nil {
		return 0, false, err
	}
	t = Type(s.in.unread()[0])
	switch {
	case t == TypeEncrypted && len(f.Keys) == 0:
		return t, false, ErrNoKeys
	case t == TypeEncrypted:
		if err := s.openSeal(f); err != nil {
			return t, false, err
		}
		sealed = true
	case f.Verify && len(f.Keys) > 0:
		return t, false, ErrNotSealed
	}
	t = s.nextType()
	if t == TypeCompressed {
		if err := s.inflate(); err != nil {
			return t, sealed, err
		}
		t = s.nextType()
	}
	switch t {
	case TypePing, TypeAck, TypePushPull, TypeUser, TypeAckedUser, TypeBundle, TypeBundleAck, TypeError:
		return t, sealed, nil
	default:
		return t, sealed, errStreamType
	}
}

// nextType reads the type byte of the current message. At least this byte must
// have arrived.
func (s *StreamReader) nextType() Type {
	t := Type(s.msg.unread()[0])
	s.msg.pos++
	return t
}

// openSeal reads and decrypts an encrypted message.
func (s *StreamReader) openSeal(f StreamFrame) error {
	head, err := s.in.take(streamHead)
	if err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n > MaxStreamBytes {
		return ErrSealTooLarge
	}
	// The encryption also authenticates the header and the label.
	aad := append(append(make([]byte, 0, streamHead+MaxLabel), head...), f.Label...)
	sealed, err := s.in.take(int(n))
	if err != nil {
		return err
	}
	if err := checkSealed(sealed); err != nil {
		return err
	}
	// A single key decrypts in place. With several keys that is not
	// possible, because a key that does not match overwrites the output
	// area.
	dst := sealed[1+nonceSize:][:0]
	if len(f.Keys) > 1 {
		if err := reserve(s.in.budget, len(sealed)); err != nil {
			return err
		}
		dst = make([]byte, 0, len(sealed))
	}
	plain, err := openSeal(dst, sealed, aad, f.Keys)
	if err != nil {
		return err
	}
	if len(plain) == 0 {
		return errSealNothing
	}
	s.opened = streamBuffer{buf: plain}
	s.msg = &s.opened
	return nil
}

// inflate replaces the current compressed message by its content.
func (s *StreamReader) inflate() error {
	var c Compressed
	var e *Error
	err := s.readValue(&c, maxStreamDeflated)
	switch {
	case err == nil:
	case err == errValueLong:
		return errDeflatedLong
	case errors.As(err, &e) && e.Layer == LayerMessage: // malformed
		return &Error{Layer: LayerCompression, Reason: errBadCompression.Reason, Err: e.Err}
	default:
		return err
	}
	// The application may keep a user message, so only a push/pull message
	// may be in memory of the pool.
	var buf []byte
	usePool := s.pool != nil && len(c.Buf) >= minPooled && c.firstByte() == byte(TypePushPull)
	if usePool {
		buf = poolBuffer(s.pool, len(c.Buf), s.in.budget)
	}
	inflated, err := c.appendContent(buf, &s.inflater, maxStreamInflated, s.in.budget)
	if err != nil {
		return err
	}
	if len(inflated) == 0 {
		return errInflateNothing
	}
	s.opened = streamBuffer{buf: inflated}
	if usePool && cap(inflated) <= MaxPooled { // also if inflated is a new buffer
		s.opened.pooled = inflated
	}
	s.msg = &s.opened
	return nil
}

// Ping reads a ping. Next must have returned TypePing.
func (s *StreamReader) Ping(x *Ping) error { return s.readValue(x, maxValue) }

// Ack reads an ack. Next must have returned TypeAck.
func (s *StreamReader) Ack(x *Ack) error { return s.readValue(x, maxValue) }

// ErrorReply reads an error reply. Next must have returned TypeError.
func (s *StreamReader) ErrorReply(x *ErrorReply) error { return s.readValue(x, maxValue) }

// UserMessage reads a user message. The result is nil if the message is empty.
// Next must have returned TypeUser or TypeAckedUser.
func (s *StreamReader) UserMessage() ([]byte, error) {
	n, err := s.UserLength()
	if err != nil {
		return nil, err
	}
	return s.UserBytes(n)
}

// UserLength reads the header of a user message and returns the length of the
// message. It is for callers that reserve memory before they call UserBytes.
// Next must have returned TypeUser or TypeAckedUser.
func (s *StreamReader) UserLength() (int, error) {
	h, err := s.UserHeader()
	return h.UserMsgLen, err
}

// UserHeader is like UserLength but returns the whole header.
func (s *StreamReader) UserHeader() (UserHeader, error) {
	if err := s.readValue(&s.header, maxValue); err != nil {
		return UserHeader{}, err
	}
	h := s.header
	if h.UserMsgLen < 0 || h.UserMsgLen > MaxStreamBytes {
		return UserHeader{}, errUserLength
	}
	return h, nil
}

// UserBytes reads the n bytes of a user message after its header. n is the
// result of UserLength. If n is 0, UserBytes returns nil.
func (s *StreamReader) UserBytes(n int) ([]byte, error) { return s.readBytes(n, errUserLength) }

// readBytes reads n bytes. It returns the error invalid if n is out of range.
func (s *StreamReader) readBytes(n int, invalid error) ([]byte, error) {
	if n < 0 || n > MaxStreamBytes {
		return nil, invalid
	}
	if n == 0 {
		return nil, nil
	}
	return s.msg.take(n)
}

// decoder is implemented by all messages. DecodeNext decodes the value at the
// start of b and returns the bytes that follow it.
type decoder interface {
	DecodeNext(b []byte) (rest []byte, err error)
}

// readValue reads one msgpack value of at most limit bytes into x.
func (s *StreamReader) readValue(x decoder, limit int) error {
	w := s.msg
	rest, err := x.DecodeNext(w.unread())
	if errors.Is(err, ErrShort) {
		if err := s.waitForValue(limit); err != nil {
			return err
		}
		rest, err = x.DecodeNext(w.unread())
	}
	if err != nil {
		return err
	}
	if len(w.unread())-len(rest) > limit { // waitForValue checks the limit only if bytes are missing
		return errValueLong
	}
	w.pos = len(w.buf) - len(rest)
	return nil
}

// waitForValue reads until the current value is complete. It returns an error
// if the value is longer than limit bytes. Each read waits for all bytes that
// are known to be missing. The scanner then continues where it has stopped, so
// it does not scan the value again from the start.
func (s *StreamReader) waitForValue(limit int) error {
	w, pending := s.msg, []uint64{1}
	var scan scanner
	for {
		var err error
		pending, err = scan.walk(w.unread(), pending)
		var short *Error
		if !errors.Is(err, ErrShort) || !errors.As(err, &short) {
			return err
		}
		have, missing := len(w.unread()), max(1, short.Need)
		if missing > limit-have {
			return errValueLong
		}
		if err := w.waitFor(have + missing); err != nil {
			return err
		}
	}
}
