package protocol

// The kinds of messages: the byte that follows wire.SharedDataPrefix. A number
// is never reused.
const (
	// Shared data before NamedSpaces: see older.go in package format.
	KindOlderBroadcast = 1
	KindOlderRequested = 2
	KindOlderDigests   = 3
	KindOlderBuckets   = 4
	KindOlderHashes    = 5
	KindOlderWant      = 6
	KindOlderNotice    = 7

	// Calls: see package rpc.
	KindRequest  = 8
	KindResponse = 9

	// Shared data: see package format.
	KindBroadcast = 16
	KindBurst     = 17
	KindRequested = 18
	KindSummary   = 19
	KindDigests   = 20
	KindBuckets   = 21
	KindHashes    = 22
	KindWant      = 23
	KindReceipt   = 24

	// KindShards is followed by the name of the shards, preceded by its length,
	// and a shards.Message.
	KindShards = 32

	// KindBundle is followed by several messages without their prefix, each
	// preceded by its length as a varint.
	KindBundle = 48
)
