package direct

import "hash/maphash"

// numMarks is the number of hashes in marks. A message is usually handled long before
// so many others have arrived.
const numMarks = 4096

// marks has the hashes of the latest messages that have arrived with the mark. A hash
// may replace another one, whose message is then gossiped. The zero value is empty.
type marks struct {
	seed   maphash.Seed
	hashes *[numMarks]uint64
}

func (s *marks) add(msg []byte) {
	if s.hashes == nil {
		*s = marks{maphash.MakeSeed(), new([numMarks]uint64)}
	}
	hash := maphash.Bytes(s.seed, msg)
	s.hashes[hash%numMarks] = hash
}

func (s *marks) contains(msg []byte) bool {
	if s.hashes == nil {
		return false
	}
	hash := maphash.Bytes(s.seed, msg)
	return s.hashes[hash%numMarks] == hash
}
