package memberlisttest

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"
)

// debugEnv is the environment variable that adds debug messages to the test log.
const debugEnv = "MEMBERLIST_DEBUG"

// testLog writes the log lines of the nodes to the test log. Each line begins
// with the time since the testLog was created. After the test has ended, the
// lines are discarded, because writing to the test log would then panic.
type testLog struct {
	began time.Time // when the testLog was created
	debug bool      // debug messages are written, too

	mu sync.Mutex // guards t; no other mutex of this package is locked while it is held
	t  testing.TB // nil outside of tests, and after the test has ended
}

// newTestLog returns the log of a test. t may be nil.
func newTestLog(t testing.TB) *testLog {
	l := &testLog{t: t, began: time.Now()}
	if text := os.Getenv(debugEnv); t != nil && text != "" {
		debug, err := strconv.ParseBool(text)
		if err != nil {
			t.Fatalf("memberlisttest: %s is %q, want 1 or 0", debugEnv, text)
		}
		l.debug = debug
	}
	return l
}

// Write implements io.Writer. It is called with one line at a time.
func (l *testLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.t == nil || !l.debug && isDebug(line) {
		return len(line), nil
	}
	_, err := fmt.Fprintf(l.t.Output(), "%8.3fs %s", time.Since(l.began).Seconds(), line)
	return len(line), err
}

// isDebug reports whether a line is a debug message of a node.
func isDebug(line []byte) bool {
	head, _, _ := bytes.Cut(line, []byte(" memberlist: "))
	return bytes.HasSuffix(head, []byte("[DEBUG]"))
}

// close makes Write discard all further lines.
func (l *testLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.t = nil
}
