// Package manualtest runs the functions that docs/shards.md shows through the
// faults against which the page recommends them.
package manualtest
