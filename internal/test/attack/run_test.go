package main

import (
	"bytes"
	"context"
	"net/netip"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/test/longtest"
)

// targetVariable is the name of an environment variable. If it contains an
// address, this test binary attacks the node at that address instead of running
// the tests.
const targetVariable = "ATTACK_TARGET"

const duration = 3 * time.Second // of an attack

// TestMain runs the tests, or the attack if targetVariable is set.
func TestMain(m *testing.M) {
	target := os.Getenv(targetVariable)
	if target == "" {
		os.Exit(m.Run())
	}
	s := settings{target: target, root: root, span: duration, seed: 1, rate: 1000}
	if err := sendTraffic(context.Background(), s); err != nil {
		panic(err)
	}
}

// TestNodeAnswersDuringAttack attacks nodes with different configurations. They
// must keep answering pings, and must not exceed their MaxMembers.
func TestNodeAnswersDuringAttack(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("takes seconds of real time")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for name, r := range map[string]attackRun{
		"plaintext":        {},
		"low member limit": {maxMembers: 20},
		"encryption":       {key: bytes.Repeat([]byte{9}, 32)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r.span = duration
			r.command = func(ctx context.Context, target netip.AddrPort) *exec.Cmd {
				cmd := exec.CommandContext(ctx, self)
				cmd.Env = append(os.Environ(), targetVariable+"="+target.String())
				return cmd
			}
			o, err := r.run(t.Context())
			if err != nil {
				t.Error(err)
			}
			if r.maxMembers > 0 && o.members > r.maxMembers {
				t.Errorf("%d members, want at most %d", o.members, r.maxMembers)
			}
			t.Logf("%+v", o)
		})
	}
}
