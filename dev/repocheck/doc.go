// Package repocheck has tests about the repository itself: which package may
// import which, which packages must not use the clock, and whether the exported
// API is complete and documented.
//
// It is a module of its own, so that go test ./... in the top folder need not
// compile the packages that analyze Go code. The go command does not notice
// changes outside of a module, so run it with -count=1.
package repocheck
