// Package rpc carries the requests and responses of queries between members.
// A handler runs at most once for a request, although messages may be lost,
// duplicated or late:
//
//   - The caller repeats a request until it has arrived. Then it sends reminders,
//     which never start a handler, until it has the response (repeat.go).
//   - Each call in progress has a slot of the caller, and a higher number than the
//     earlier calls in that slot (call.go), as in NFSv4.1 (RFC 8881, section
//     2.10.6). The receiver remembers the latest request of each slot and its
//     response, so its memory does not depend on the rate (history.go).
//   - A request names the process that shall handle it. A member that has
//     restarted has forgotten its requests, so it refuses these (serve.go).
//
// If a handler has its limit of requests, further ones wait if their turn will come
// in time, and are otherwise refused (handler.go).
//
// message.go has the format of the messages.
package rpc
