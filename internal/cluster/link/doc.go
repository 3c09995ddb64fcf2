// Package link carries the messages of shared data, queries and shards to single
// members, and knows which of these members answer.
//
//   - A sender says what its protocol needs, and the link chooses between packet
//     and stream (send.go), also for the retries of a call (attempt.go). Few
//     messages take both ways (hedge.go).
//   - Messages for streams wait in the queues of their member, and take several
//     streams side by side unless their order matters (queue.go). Short ones
//     share a stream (bundle.go). A slow network (window.go) or a busy member
//     (throttle.go) gets fewer streams.
//   - If a message stays unanswered, the link asks the member (inquiry.go). So it
//     learns whether packets pass, and whether the process answers or has ended.
//   - If only the link to a member is broken, another member forwards the
//     messages (relay.go).
//   - The copies of a message for several members show who is slow (race.go).
//
// A message may be lost, and may arrive twice. If one TCP connection silently
// drops everything while the member answers pings, a large message fails only
// after up to 100 seconds. extension.Core has all that the link knows of the
// node below it.
package link
