package text

import (
	"errors"
	"fmt"
	"net"
	"strings"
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

// DurationFlag is a flag.Value like that of flag.Duration, whose error says what
// is wrong.
type DurationFlag time.Duration

// String implements flag.Value.
func (d *DurationFlag) String() string { return time.Duration(*d).String() }

// Set implements flag.Value.
func (d *DurationFlag) Set(value string) error {
	value = strings.Join(strings.Fields(value), "") // also for "5 s"
	parsed, err := time.ParseDuration(value)
	if err == nil {
		*d = DurationFlag(parsed)
		return nil
	}
	if _, err := time.ParseDuration(value + "s"); err == nil {
		return fmt.Errorf("the unit is missing: write %ss for seconds, or %[1]sms", value)
	}
	return errors.New("a duration is a number with the unit ms, s, m or h, such as 1.5s")
}
