package swim

import "time"

// The first incarnation. A process that restarts does not know the incarnation
// of its predecessor. If it began at 1, members could list it before it has
// refuted the predecessor's leave message, which would then remove it. So it
// begins at the number of seconds on its clock, above all such claims.
//
// That fails if the clock has gone back, or if the predecessor has used more
// than one incarnation per second of its life. The process then refutes these
// claims when it hears them, as hashicorp/memberlist does after each restart.
//
// A second process with the name of a living member has the higher incarnation,
// too: see tenure.
const (
	// incarnationEpoch is the year 2000 in Unix time. The clock of
	// testing/synctest begins there, so a test sees large incarnations only if
	// it sleeps first.
	incarnationEpoch = 946684800
	// incarnationPeriod is 51 years. It leaves a quarter of the incarnations
	// for updates and refutations, whatever the clock shows.
	incarnationPeriod = maxHonest / 4 * 3
)

// IncarnationAt returns the first incarnation of a process that starts at the
// given time.
func IncarnationAt(start time.Time) uint32 {
	return 1 + uint32(max(0, start.Unix()-incarnationEpoch)%incarnationPeriod)
}

// tenure is what this node knows about who holds its name. While another process
// does, the members apply all claims about the name to that process, although
// its incarnation is lower. So they would remove it if this node left.
type tenure struct {
	claimed bool // an alive claim has had the name with another address
	listed  bool // one has had the name with the address of this node
}

// noteAlive records an alive claim about the name.
func (t *tenure) noteAlive(atOwnAddress bool) {
	t.claimed = t.claimed || !atOwnAddress
	t.listed = t.listed || atOwnAddress
}

// heldByOther reports whether the members list only another process under the
// name, as far as this node knows.
func (t *tenure) heldByOther() bool { return t.claimed && !t.listed }
