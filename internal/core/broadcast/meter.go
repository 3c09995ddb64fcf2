package broadcast

import "time"

// busyBytes per second are more than the gossip rounds of hashicorp/memberlist
// carry by default, and fill a link of 256 kbit/s.
const busyBytes = 32 << 10

// A meter notices when the node sends so many broadcasts that they could congest
// a slow link. The zero value is ready for use.
type meter struct {
	since time.Time // the start of the current second
	bytes int       // sent since then
}

// add counts sent bytes, and reports whether the node is busy.
func (m *meter) add(now time.Time, bytes int) (busy bool) {
	if now.Sub(m.since) >= time.Second {
		m.since, m.bytes = now, 0
	}
	m.bytes += bytes
	return m.bytes > busyBytes
}
