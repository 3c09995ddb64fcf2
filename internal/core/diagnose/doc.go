// Package diagnose records what a node observes. From that it finds the problems
// of the node, and explains why a member has failed or a node could not join.
//
// Problems and causes are values with a Code. An error gets its code by its type,
// or from WithCode where it occurs, never by its text. History infers problems
// from what it has recorded; a Board has those that others report.
package diagnose
