// Package restarts tests that shards do not run on stale state when members with
// data directories stop and start in any order, and that they do not wait
// without need. The long tests also build programs, and run them on loopback.
package restarts
