// Package join finds the members that a node joins: it parses and resolves
// addresses, and decides when to try them again.
package join
