// Package conformance has tests with messages that other programs have sent or
// could send. They are recorded from nodes of hashicorp/memberlist (folder
// testdata/vectors), malformed, or random. A node must react like
// hashicorp/memberlist, with intended exceptions, and keep working.
package conformance
