// Package netnstest tests clusters of real processes. Each node runs in its own
// network namespace, and a relay between them drops, delays, duplicates and
// blocks packets. A namespace exists as long as its process and has one TUN
// device, which is connected to the relay. The tests require Linux,
// /dev/net/tun and the permission to create namespaces; otherwise they are
// skipped. Some also need the programs ip, nft, nsenter and promtool. Tests of
// other packages use Inside.
package netnstest
