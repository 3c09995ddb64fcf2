// Package manualtest runs the functions that docs/shards.md shows through the
// faults against which the page recommends them, and checks the times of
// docs/recipes/leader.md.
package manualtest
