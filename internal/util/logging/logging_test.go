package logging

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// newTestLogger returns a logger that writes lines without the time, and its
// output.
func newTestLogger() (*slog.Logger, *output) {
	out := new(output)
	out.log = New(Options{Logger: log.New(&out.text, "", 0)})
	return out.log, out
}

// output collects the lines of a logger.
type output struct {
	log  *slog.Logger
	text bytes.Buffer
}

// String returns all lines logged so far.
func (o *output) String() string {
	Flush(o.log, nil)
	return o.text.String()
}

// blockedWriter is an io.Writer that blocks until the channel is closed.
type blockedWriter chan struct{}

func (w blockedWriter) Write(b []byte) (int, error) {
	<-w
	return len(b), nil
}

func TestLineLevels(t *testing.T) {
	l, out := newTestLogger()
	l.Debug("one")
	l.Info("two", "n", 2)
	l.Warn("three", "member", "b", "waited", 3*time.Second)
	l.Error("four", "error", errors.New("it broke"))
	want := "[DEBUG] memberlist: one\n" +
		"[INFO] memberlist: two n=2\n" +
		"[WARN] memberlist: three member=b waited=3s\n" +
		"[ERR] memberlist: four error=\"it broke\"\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out, want)
	}
}

func TestValuesAreQuoted(t *testing.T) {
	for name, want := range map[string]string{
		"plain":                        "plain",
		"ключ":                         "ключ",
		"":                             `""`,
		"a b":                          `"a b"`,
		"a=b":                          `"a=b"`,
		"b\n[ERR] memberlist: forged":  `"b\n[ERR] memberlist: forged"`,
		"\x1b[2J":                      `"\x1b[2J"`,
		"\xff":                         `"\xff"`,
		`say "hello"`:                  `"say \"hello\""`,
		"line\u2028separator":          `"line\u2028separator"`,
		"a\u00a0non-breaking\u00a0gap": `"a\u00a0non-breaking\u00a0gap"`,
	} {
		l, out := newTestLogger()
		l.Info("x", "name", name)
		if got := strings.TrimSuffix(strings.TrimPrefix(out.String(), "[INFO] memberlist: x name="), "\n"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// A handler must put the names of groups before the keys. It must ignore empty
// attributes and the empty names of groups: see slog.Handler.
func TestGroupsAndAttrs(t *testing.T) {
	l, out := newTestLogger()
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	l.With("node", "a").WithGroup("probe").With("seq", 7).WithGroup("").
		Info("x", slog.Group("to", "name", "b", slog.Group("", "port", 1)), slog.Attr{}, "at", at)
	want := "[INFO] memberlist: x node=a probe.seq=7 probe.to.name=b probe.to.port=1 probe.at=2026-01-02T03:04:05Z\n"
	if out.String() != want {
		t.Errorf("got  %swant %s", out, want)
	}
}

// Options.Slog takes precedence over Options.Output.
func TestOptionsPrecedence(t *testing.T) {
	var out bytes.Buffer
	l := New(Options{Output: &out})
	l.Warn("text")
	Flush(l, nil)
	if !strings.HasSuffix(out.String(), " [WARN] memberlist: text\n") || strings.HasPrefix(out.String(), "[") {
		t.Errorf("Output: got %q, want the time in front", out.String())
	}
	var slogOut bytes.Buffer
	l = New(Options{Slog: slog.New(slog.NewTextHandler(&slogOut, nil)), Output: &out})
	l.Warn("mine")
	Flush(l, nil)
	if !strings.Contains(slogOut.String(), "msg=mine") {
		t.Error("Slog does not take precedence")
	}
	if New(Options{}) == nil {
		t.Error("no logger by default")
	}
}

// A file receives no debug messages. Another writer may be a filter, and
// receives all.
func TestFilesGetNoDebugMessages(t *testing.T) {
	file, err := os.Create(t.TempDir() + "/log")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var filter bytes.Buffer
	for name, o := range map[string]Options{"Output": {Output: file}, "Logger": {Logger: log.New(file, "", 0)}, "filter": {Output: &filter}} {
		l := New(o)
		l.Debug("detail " + name)
		l.Info("fact " + name)
		Flush(l, nil)
	}
	text, err := os.ReadFile(file.Name())
	if err != nil || strings.Contains(string(text), "detail") || strings.Count(string(text), "fact") != 2 {
		t.Errorf("%v: the file contains\n%s", err, text)
	}
	if text := filter.String(); !strings.Contains(text, "[DEBUG] memberlist: detail filter") {
		t.Errorf("the filter has received %s", text)
	}
}

func TestDisabledLevelDoesNotAllocate(t *testing.T) {
	ctx := context.Background()
	onlyErrors := slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: slog.LevelError}))
	for name, o := range map[string]Options{
		"a discarding Output": {Output: io.Discard},
		"a discarding Logger": {Logger: log.New(io.Discard, "", 0)},
		"a Slog above Debug":  {Slog: onlyErrors},
	} {
		l := New(o)
		limiter := NewLimiter(l)
		if allocs := testing.AllocsPerRun(100, func() {
			l.LogAttrs(ctx, slog.LevelDebug, "text", slog.String("member", "b"), slog.Int("n", 1))
			limiter.Warn("kind", "text", slog.String("member", "b"))
		}); allocs != 0 {
			t.Errorf("%s: %v allocations", name, allocs)
		}
	}
}

// While the writer blocks, logging must not block, and Flush must return when
// the channel that was passed to it is closed.
func TestBlockedWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blocked := make(blockedWriter)
		l := New(Options{Output: blocked})
		limiter := NewLimiter(l)
		for range 2 * maxQueued {
			l.Info("one of many")
			limiter.Warn("kind", "noise")
		}
		begun := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if Flush(l, ctx.Done()); time.Since(begun) != time.Second {
			t.Errorf("waited %v for a blocked writer", time.Since(begun))
		}
		close(blocked)
		Flush(l, nil)
	})
}

func TestDroppedRecordsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blocked, out := make(blockedWriter), new(bytes.Buffer)
		l := New(Options{Logger: log.New(io.MultiWriter(blocked, out), "", 0)})
		l.Info("first")
		synctest.Wait() // the writer blocks while it writes the first record
		for range maxQueued + 7 {
			l.Info("more")
		}
		close(blocked)
		Flush(l, nil)
		if !strings.HasSuffix(out.String(), "too slow dropped=7\n") {
			t.Errorf("ends with %q", out.String()[max(0, out.Len()-100):])
		}
	})
}

// Std returns a *log.Logger for a *slog.Logger. Each line that is written to it
// must become a record with the level that is stated in the line.
func TestStd(t *testing.T) {
	var out bytes.Buffer
	structured := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{
		Level: slog.LevelDebug,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		},
	}))
	std := Std(structured)
	std.Printf("[DEBUG] memberlist: %s", "a")
	std.Printf("[INFO] memberlist: b")
	std.Printf("[WARN] memberlist: c")
	std.Printf("[ERR] memberlist: d")
	std.Printf("e")
	want := "level=DEBUG msg=a\nlevel=INFO msg=b\nlevel=WARN msg=c\nlevel=ERROR msg=d\nlevel=INFO msg=e\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
	configured := log.Default()
	if Std(New(Options{Logger: configured})) != configured {
		t.Error("Std does not return the configured Logger itself")
	}
}

func TestName(t *testing.T) {
	long := strings.Repeat("n", 1000)
	if got := Name(long); got != long[:128]+"…" || Name("b") != "b" {
		t.Errorf("a name of 1000 bytes becomes %q", got)
	}
}
