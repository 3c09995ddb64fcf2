package text

import (
	"errors"
	"fmt"
	"net"
	"time"
)

// MinTime is the minimum of nearly all settings and timeouts. Shorter ones are
// numbers without a unit: time.Duration(30) is 30 ns.
const MinTime = time.Millisecond

// CheckDuration returns an error if a duration is negative, or above 0 but
// below the minimum. name is the name of the setting.
func CheckDuration(name string, d, minimum time.Duration) error {
	switch {
	case d < 0:
		return fmt.Errorf("%s is %v: it must not be negative", name, d)
	case d > 0 && d < minimum:
		return fmt.Errorf("%s is %v, but the minimum is %v: a number without a unit is in nanoseconds; add one, as in %d*time.Second or %[4]d*time.Millisecond",
			name, d, minimum, d.Nanoseconds())
	}
	return nil
}

// ExplainTimeout adds the probable cause to the error of a function whose timeout
// was a number without a unit.
func ExplainTimeout(err error, timeout time.Duration) error {
	short := CheckDuration("the timeout", timeout, MinTime)
	var timedOut net.Error // context.DeadlineExceeded is one, too
	if short == nil || !errors.As(err, &timedOut) || !timedOut.Timeout() {
		return err
	}
	return fmt.Errorf("%w: %w", err, short)
}
