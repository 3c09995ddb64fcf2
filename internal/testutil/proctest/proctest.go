// Package proctest builds programs, and runs them as processes of a test.
package proctest

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// Patience limits each wait for a process. It only ends a test that fails, so it
// is several times the failure detection time on a busy machine.
const Patience = time.Minute

// Build runs go build in dir, with flags and packages as its arguments. It
// returns a temporary directory with the programs.
func Build(t testing.TB, dir string, args ...string) string {
	t.Helper()
	programs := t.TempDir()
	build := exec.Command("go", append([]string{"build", "-buildvcs=false", "-ldflags=-s -w", "-o", programs}, args...)...)
	build.Dir = dir
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", build, err, out)
	}
	return programs
}

// Process is a running program. A method that fails ends the test.
type Process struct {
	Name  string
	Stdin io.WriteCloser

	t      testing.TB
	cmd    *exec.Cmd
	output output
	exited chan struct{} // closed when the program has exited and its output is complete
}

// Start starts a command, and records its output. When the test ends, the process
// is killed. If the test has failed, the output is logged under name.
func Start(t testing.TB, name string, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{t: t, Name: name, cmd: cmd, output: output{changed: make(chan struct{})}, exited: make(chan struct{})}
	cmd.Stderr = &p.output
	if cmd.Stdout == nil {
		cmd.Stdout = &p.output
	}
	var err error
	p.Stdin, err = cmd.StdinPipe()
	p.check(err)
	p.check(cmd.Start())
	go p.wait()
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails if it has already exited
		<-p.exited
		if t.Failed() {
			t.Logf("%s printed:\n%s", name, p.Output())
		}
	})
	return p
}

// StartPiped is like Start, but the test reads the standard output itself.
func StartPiped(t testing.TB, name string, cmd *exec.Cmd) (p *Process, stdout io.Reader) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close() // the process has its own copy
	t.Cleanup(func() { _ = r.Close() })
	cmd.Stdout = w
	return Start(t, name, cmd), r
}

func (p *Process) wait() {
	defer close(p.exited)
	var exit *exec.ExitError // WantExit checks the exit code
	if err := p.cmd.Wait(); err != nil && !errors.As(err, &exit) {
		p.t.Errorf("%s: %v", p.Name, err)
	}
}

func (p *Process) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatalf("%s: %v", p.Name, err)
	}
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Output returns the output so far.
func (p *Process) Output() string {
	text, _ := p.output.read()
	return text
}

// Expect waits until the output matches the pattern, and returns the match and
// its groups. In the pattern, ^ and $ match at line ends.
func (p *Process) Expect(pattern string) []string {
	p.t.Helper()
	want, limit := regexp.MustCompile("(?m)"+pattern), time.After(Patience)
	for {
		text, changed := p.output.read()
		if match := want.FindStringSubmatch(text); match != nil {
			return match
		}
		select {
		case <-changed:
		case <-p.exited:
			if p.Output() == text {
				p.t.Fatalf("%s exited without printing %s", p.Name, pattern)
			}
		case <-limit:
			p.t.Fatalf("%s did not print %s within %v", p.Name, pattern, Patience)
		}
	}
}

// TypeLine writes a line to the standard input.
func (p *Process) TypeLine(line string) {
	p.t.Helper()
	_, err := io.WriteString(p.Stdin, line+"\n")
	p.check(err)
}

// Signal sends a signal to the process.
func (p *Process) Signal(s os.Signal) {
	p.t.Helper()
	p.check(p.cmd.Process.Signal(s))
}

// WantExit waits until the process exits, and checks its exit code.
func (p *Process) WantExit(code int) {
	p.t.Helper()
	select {
	case <-p.exited:
		if got := p.cmd.ProcessState.ExitCode(); got != code {
			p.t.Fatalf("%s exited with %d, want %d", p.Name, got, code)
		}
	case <-time.After(Patience):
		p.t.Fatalf("%s did not exit within %v", p.Name, Patience)
	}
}

// output is what a process has printed.
type output struct {
	mu      sync.Mutex
	text    strings.Builder
	changed chan struct{} // closed and replaced by each Write
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	close(o.changed)
	o.changed = make(chan struct{})
	return o.text.Write(b)
}

// read returns the text so far, and a channel that is closed when there is more.
func (o *output) read() (text string, changed <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String(), o.changed
}
