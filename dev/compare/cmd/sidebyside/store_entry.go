package main

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"time"
)

// entry is a write as examples/delegate encodes it.
type entry struct {
	Key     string
	Value   []byte
	Deleted bool
	Time    int64
	Writer  string
}

// newEntry returns the write with a number. It has its own key, and a value of 32
// random bytes.
func newEntry(number int, writer string) entry {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], uint64(number))
	random, value := rand.NewChaCha8(seed), make([]byte, 32)
	_, _ = random.Read(value) // never fails
	return entry{Key: keyOf(number), Value: value, Time: time.Now().UnixNano(), Writer: writer}
}

func keyOf(number int) string { return fmt.Sprintf("user/%07d", number) }

// encode returns e as a broadcast of about 145 bytes.
func (e entry) encode() []byte {
	msg, _ := json.Marshal(e) // cannot fail with these types
	return msg
}

// atRandomMoments yields the numbers of count writes at a rate per second. Each
// has a random time within its share of a second, so that they are not in step
// with a timer.
func atRandomMoments(random *rand.Rand, rate float64, count int) iter.Seq[int] {
	return func(yield func(int) bool) {
		began := time.Now()
		for i := range count {
			at := time.Duration((float64(i) + random.Float64()) / rate * float64(time.Second))
			time.Sleep(time.Until(began.Add(at)))
			if !yield(i) {
				return
			}
		}
	}
}
