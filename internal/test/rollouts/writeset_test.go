package rollouts

import "math/bits"

const (
	// bulk is the write that stands for the data before the first rollout.
	bulk = 0
	// maxWrites limits the writes of a history, and so its CPU time.
	maxWrites = 640
)

// A writeSet is a set of writes, which are numbered from 0 to maxWrites-1.
type writeSet [maxWrites / 64]uint64

// only returns the set of one write.
func only(n int) (s writeSet) {
	s.add(n)
	return s
}

func (s *writeSet) add(n int) { s[n/64] |= 1 << (n % 64) }

func (s writeSet) has(n int) bool { return s[n/64]&(1<<(n%64)) != 0 }

func (s writeSet) isEmpty() bool { return s == writeSet{} }

func (s writeSet) len() (n int) {
	for _, word := range s {
		n += bits.OnesCount64(word)
	}
	return n
}

func (s writeSet) union(other writeSet) writeSet {
	for i := range s {
		s[i] |= other[i]
	}
	return s
}

func (s writeSet) minus(other writeSet) writeSet {
	for i := range s {
		s[i] &^= other[i]
	}
	return s
}

func (s writeSet) intersect(other writeSet) writeSet { return s.minus(s.minus(other)) }
