// Package upgradetest has long tests that upgrade a cluster of processes from
// a released commit and back. They need the history of the repository. Each test
// runs with its oldest and its latest release, and with those between them only
// if MEMBERLIST_EXPLORE is set.
package upgradetest
