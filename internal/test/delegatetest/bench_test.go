package delegatetest

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// BenchmarkExample measures one call of TestDelegate on examples/delegate. The call
// needs a *testing.T, so it runs in a process.
func BenchmarkExample(b *testing.B) {
	program := filepath.Join(b.TempDir(), "example.test")
	if out, err := exec.Command("go", "test", "-c", "-o", program, "../../../examples/delegate").CombinedOutput(); err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
	var cpu time.Duration
	for b.Loop() {
		cmd := exec.Command(program, "-test.run=^TestDelegate$")
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != "PASS\n" {
			b.Fatalf("%v\n%s", err, out)
		}
		cpu += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	b.ReportMetric(cpu.Seconds()/float64(b.N), "cpu-s/op")
}
