package errno_test

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/memberlist/memberlist/internal/util/errno"
)

func TestIs(t *testing.T) {
	dial := func(cause syscall.Errno) error {
		return &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", cause)}
	}
	for _, tc := range []struct {
		name string
		err  error
		want bool
	}{
		{"the first target", dial(syscall.ECONNREFUSED), true},
		{"the first target on Windows", dial(10061), true},
		{"a target without a number on Windows", dial(syscall.EIO), true},
		{"another error", dial(syscall.ECONNRESET), false},
		{"another error on Windows", dial(10054), false},
		{"the number 0", dial(0), false},
		{"only the text", errors.New("connection refused"), false},
		{"no error", nil, false},
	} {
		if got := errno.Is(tc.err, syscall.ECONNREFUSED, syscall.EIO); got != tc.want {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}
