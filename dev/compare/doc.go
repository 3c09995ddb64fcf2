// Package compare compares this library with hashicorp/memberlist v0.7.0. Its
// tests run clusters with nodes of both libraries. The command sidebyside runs
// benchmarks of both libraries. See README.md.
package compare
