// Package memberlisttest provides an in-memory network for testing programs
// that use memberlist.
//
// A Network connects nodes without sockets. A test can inject faults at any
// time:
//
//   - latency, loss, duplicates, limited bandwidth, blocked UDP, and refused or
//     reset connections (Link, SetAll);
//   - a node behind a slow link (SetLine);
//   - a partition or a pulled cable (Partition, Heal);
//   - a stalled or crashed process (Pause, Resume, Crash).
//
// In a testing/synctest bubble, all delays use virtual time:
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
// Create the network inside the bubble, and shut down every node before the
// bubble ends.
//
// TestDelegate finds the likely mistakes in a memberlist.Delegate, in one call.
//
// TestTransport and TestCluster test implementations of memberlist.Transport.
// TestTransport calls their methods directly. TestCluster runs real nodes on
// them.
package memberlisttest
