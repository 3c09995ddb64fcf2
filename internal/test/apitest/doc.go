// Package apitest tests whole clusters through the API of package memberlist,
// in virtual time: how nodes start, leave, crash, merge and explain themselves.
package apitest
