// Package delegatetest tests memberlisttest.TestDelegate: correct programs must pass,
// and each wrong one must get the right advice. Each program runs in a process of its
// own, because a failed test cannot be undone, and a hung one leaves goroutines behind.
package delegatetest
