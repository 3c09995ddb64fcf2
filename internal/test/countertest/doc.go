// Package countertest has long tests of a service that counts requests per key
// in shards. Its members are real processes on the loopback interface. They are
// updated, scaled, killed, paused, cut off and moved to another address while
// clients send requests.
package countertest
