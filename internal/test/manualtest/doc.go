// Package manualtest runs the manual's functions for maps and shards through
// the faults against which it recommends them, and checks the times in
// docs/cluster/recipes.md.
package manualtest
