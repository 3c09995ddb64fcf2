// Package rpc carries the requests and responses of queries between members.
// A handler runs at most once for a request, although messages may be lost,
// duplicated or late:
//
//   - The caller repeats a request until it has the response (call.go).
//   - The receiver remembers each request for longer than it is repeated, and
//     answers a copy with the same response (history.go).
//   - A request names the process that shall handle it. A member that has
//     restarted has forgotten its requests, so it refuses these (serve.go).
//
// message.go has the format of the messages.
package rpc
