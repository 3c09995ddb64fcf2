package rollouts

import (
	"bytes"
	"flag"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

var logNodes = flag.Bool("log", false, "add the nodes' logs to the steps of a history that fails")

// A trace records the steps of a history.
type trace struct {
	begun time.Time

	mu   sync.Mutex
	text strings.Builder
}

func (t *trace) printf(format string, args ...any) { fmt.Fprintf(t, format+"\n", args...) }

// Write adds a line.
func (t *trace) Write(line []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Fprintf(&t.text, "%8.3f ", time.Since(t.begun).Seconds())
	return t.text.Write(line)
}

func (t *trace) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}

// A logWatch reads the log of a node.
type logWatch struct {
	trace     *trace
	hasWarned atomic.Bool // Leave has warned of a loss
}

func (w *logWatch) Write(line []byte) (int, error) {
	isWarning := bytes.Contains(line, []byte("may be lost"))
	if isWarning {
		w.hasWarned.Store(true)
	}
	if isWarning || *logNodes {
		return w.trace.Write(line)
	}
	return len(line), nil
}
