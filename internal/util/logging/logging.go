// Package logging writes the log of a node: as structured records, or as lines
// such as "[WARN] memberlist: text key=value". Logging never blocks its caller,
// and repeated records can be rate-limited.
package logging

import (
	"bytes"
	"context"
	"io"
	"log"
	"log/slog"
	"math"
	"os"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Options determines where records are written. Slog takes precedence over
// Logger, and Logger over Output. If none is set, lines are written to
// os.Stderr.
type Options struct {
	Slog   *slog.Logger
	Logger *log.Logger
	Output io.Writer
}

// New returns a logger whose records are written in the background: see Flush.
func New(o Options) *slog.Logger {
	out := o.Logger
	switch {
	case o.Slog != nil:
		return slog.New(newAsyncHandler(o.Slog.Handler()))
	case out == nil && o.Output == nil:
		out = log.New(os.Stderr, "", log.LstdFlags)
	case out == nil:
		out = log.New(o.Output, "", log.LstdFlags)
	}
	return slog.New(newAsyncHandler(&lineHandler{out: out, lowest: lowestLevel(out.Writer())}))
}

// lowestLevel returns the lowest level of the lines that are written to w.
func lowestLevel(w io.Writer) slog.Level {
	if w == io.Discard {
		return math.MaxInt
	}
	if _, isFile := w.(*os.File); isFile {
		return slog.LevelInfo
	}
	return math.MinInt
}

// Error returns the attribute that holds an error in every record.
func Error(err error) slog.Attr { return slog.Any("error", err) }

// lineHandler writes each record as a line: "[WARN] memberlist: text
// key=value". Programs may filter the lines by their prefix. If the lines go
// directly to a file, such as os.Stderr, there is no filter, and no debug
// messages are written.
type lineHandler struct {
	out    *log.Logger
	lowest slog.Level // lower levels are not written
	group  string     // prefix of the keys: the names given to WithGroup, each followed by a dot
	attrs  string     // the attributes given to WithAttrs, formatted
}

// Enabled reports whether lines of a level are written. It uses a stored result,
// because log.Logger.Writer blocks while a line is being written.
func (h *lineHandler) Enabled(_ context.Context, l slog.Level) bool { return l >= h.lowest }

// Handle writes one line.
func (h *lineHandler) Handle(_ context.Context, r slog.Record) error {
	line := make([]byte, 0, 160) // enough for most lines
	line = append(line, levelTag(r.Level)...)
	line = append(line, " memberlist: "...)
	line = append(line, r.Message...)
	line = append(line, h.attrs...)
	r.Attrs(func(a slog.Attr) bool {
		line = appendAttr(line, h.group, a)
		return true
	})
	return h.out.Output(1, string(line))
}

// WithAttrs returns a handler that adds attrs to each line.
func (h *lineHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	clone := *h
	var b []byte
	for _, a := range attrs {
		b = appendAttr(b, h.group, a)
	}
	clone.attrs += string(b)
	return &clone
}

// WithGroup returns a handler that puts name and a dot before the keys that are
// added later.
func (h *lineHandler) WithGroup(name string) slog.Handler {
	if name == "" {
		return h
	}
	clone := *h
	clone.group += name + "."
	return &clone
}

// levelTag returns the tag at the start of a line. Programs filter lines by it.
func levelTag(l slog.Level) string {
	switch {
	case l < slog.LevelInfo:
		return "[DEBUG]"
	case l < slog.LevelWarn:
		return "[INFO]"
	case l < slog.LevelError:
		return "[WARN]"
	default:
		return "[ERR]"
	}
}

// appendAttr appends " key=value" to line. For a group it appends one such pair
// for each attribute in the group.
func appendAttr(line []byte, group string, a slog.Attr) []byte {
	v := a.Value.Resolve()
	if v.Kind() == slog.KindGroup {
		if a.Key != "" {
			group += a.Key + "."
		}
		for _, member := range v.Group() {
			line = appendAttr(line, group, member)
		}
		return line
	}
	if a.Equal(slog.Attr{}) {
		return line
	}
	line = append(line, ' ')
	line = append(line, group...)
	line = append(line, a.Key...)
	line = append(line, '=')
	return appendValue(line, v)
}

// appendValue appends a value as text. It quotes text that could be mistaken
// for several values or for another line. A peer could otherwise choose a name
// that forges log records.
func appendValue(line []byte, v slog.Value) []byte {
	text := v.String()
	if v.Kind() == slog.KindTime {
		text = v.Time().Format(time.RFC3339Nano)
	}
	if text == "" || !utf8.ValidString(text) || strings.ContainsFunc(text, needsQuotes) {
		return strconv.AppendQuote(line, text)
	}
	return append(line, text...)
}

func needsQuotes(r rune) bool {
	return r == '"' || r == '=' || unicode.IsSpace(r) || !unicode.IsPrint(r)
}

// Std returns a *log.Logger for components whose API requires one, such as
// NetTransport. Lines of the form "[WARN] memberlist: text" become records of
// l. If l itself writes such lines to a *log.Logger, Std returns that one.
func Std(l *slog.Logger) *log.Logger {
	if async, ok := l.Handler().(*asyncHandler); ok {
		if lines, ok := async.Handler.(*lineHandler); ok {
			return lines.out
		}
	}
	return log.New(&lineParser{l}, "", 0)
}

// lineParser is an io.Writer that turns lines into records.
type lineParser struct {
	log *slog.Logger
}

// Write logs one line: the tag gives the level, the rest the message.
func (p *lineParser) Write(line []byte) (int, error) {
	text, level := bytes.TrimSpace(line), slog.LevelInfo
	for _, l := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
		if rest, ok := bytes.CutPrefix(text, []byte(levelTag(l)+" ")); ok {
			text, level = rest, l
			break
		}
	}
	text = bytes.TrimPrefix(text, []byte("memberlist: "))
	p.log.LogAttrs(context.Background(), level, string(text))
	return len(line), nil
}

// Truncate returns the first limit bytes of text and "…". If text is not longer
// than limit bytes, Truncate returns it unchanged.
func Truncate(text string, limit int) string {
	if len(text) > limit {
		return text[:limit] + "…"
	}
	return text
}

// maxName is the maximum length of a node name in a log record, in bytes. Usual
// names fit, and forged ones must not fill the log.
const maxName = 128

// Name truncates a node name. Other nodes may send any length.
func Name(name string) string { return Truncate(name, maxName) }
