// Package upgradetest has a long test that upgrades a cluster of processes from
// a released commit and back. It needs the history of the repository.
package upgradetest
