package emulation

import (
	"math/rand/v2"
	"sync"
)

// Part is a part of a node that makes random choices. Each has a sequence of its
// own, so the order of their goroutines does not change what they draw.
type Part uint64

// The parts.
const (
	Protocol Part = iota + 1
	Joins
	Streams
	LargeBroadcasts
	SharedData
	Cluster
	Broadcasts
)

// Seed is the seed of a node's choices; the zero value is none. A transport that
// wraps another one and hides its Host keeps the seed by embedding its SeedOf.
type Seed struct {
	number uint64
	isSet  bool
}

func (s Seed) seed() Seed { return s }

func (h *Host) seed() Seed { return h.ownSeed }

// SeedOf returns the Seed of any transport.
func SeedOf(transport any) Seed {
	if t, ok := transport.(interface{ seed() Seed }); ok {
		return t.seed()
	}
	return Seed{}
}

// SetSeed makes the node of a transport draw its choices from a seed. Call it
// before the node is created.
func SetSeed(t Transport, seed uint64) { t.host().ownSeed = Seed{seed, true} }

// RandOf returns the source of the random choices of a part, such as whom to
// probe and how long to wait. It is safe for concurrent use. Unless the transport
// has a seed, it is the unpredictable source of package rand.
//
// Seeds repeat, so identities, nonces and keys must not come from this source.
func RandOf(transport any, part Part) *rand.Rand {
	if seed := SeedOf(transport); seed.isSet {
		return NewRand(seed.number, uint64(part))
	}
	return Unseeded()
}

// NewRand returns one of the sequences of a seed. It is safe for concurrent use.
func NewRand(seed, sequence uint64) *rand.Rand {
	return rand.New(&lockedSource{source: rand.NewPCG(seed, sequence)})
}

// Unseeded returns the source of the top-level functions of package rand.
func Unseeded() *rand.Rand { return rand.New(globalSource{}) }

type globalSource struct{}

func (globalSource) Uint64() uint64 { return rand.Uint64() }

// lockedSource is a rand.Source that is safe for concurrent use.
type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
