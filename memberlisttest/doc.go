// Package memberlisttest provides an in-memory network for testing programs
// that use memberlist.
//
// A Network connects nodes without sockets. A test can change the conditions of
// its links at any time: latency, loss, duplicates, bandwidth, blocked UDP,
// refused and broken streams (Link, SetAll). It can also put a node behind a slow
// line (SetLine), split the network or pull a cable (Partition, Heal), stall a
// process (Pause, Resume) and crash it (Crash). In a testing/synctest bubble, all
// delays use the fake clock, so that a test of several minutes does not have to
// wait for them.
//
//	func TestNotes(t *testing.T) {
//		synctest.Test(t, func(t *testing.T) {
//			network := memberlisttest.NewNetwork(t)
//			conf := network.Config("a") // short intervals, logs to t, uses a Transport of the network
//			conf.Delegate = newNotes()  // the code under test
//			a, err := memberlist.Create(conf)
//			…
//			network.Partition([]string{"a", "b"}, []string{"c"})
//			time.Sleep(10 * time.Second)
//			network.Heal()
//
// In a bubble, create the network inside the bubble and shut down every
// Memberlist before the bubble ends.
//
// TestTransport and TestCluster test implementations of memberlist.Transport.
// TestTransport calls their methods directly. TestCluster runs real nodes on
// them.
package memberlisttest
