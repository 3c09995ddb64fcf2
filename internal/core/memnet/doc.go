// Package memnet implements an in-memory network: nodes with addresses and
// names, datagrams, buffered streams, and faults that can be changed at any
// time. It is the common base of memberlist.MockNetwork and package
// memberlisttest and depends on neither.
//
// The package starts no goroutines: delays use timers. A blocked call waits for
// a channel and holds no mutex. Otherwise, the package would not work with
// testing/synctest, whose clock stops while a goroutine waits for a mutex.
package memnet
