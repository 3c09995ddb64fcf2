// Package sign has a condition for each result that the command can find.
package sign

// Of returns the sign of n.
func Of(n int) int {
	if n == 0 { // only a shortcut
		return 0
	}
	switch {
	case n < 0: // only package user tests it
		return -1
	case n > 0 || n > 100:
		return 1
	}
	return 0
}

// IsDigit is tested only with 5 and 10.
func IsDigit(n int) bool { return n >= 0 && n < 10 }
