// Package repocheck has tests about the repository itself: which package may
// import which, which packages must not use the clock, and whether the exported
// API is complete and documented.
//
// The go command does not notice changes outside of the module dev, so run it
// with -count=1.
package repocheck
