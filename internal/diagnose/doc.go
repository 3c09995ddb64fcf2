// Package diagnose records what a node observes, and explains from it why a
// member has failed or a node could not join.
package diagnose
