package workload

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// RandomCell returns a cell whose sizes and times follow from the seed. They stay
// within the limits for which the migration guide names no disadvantage.
func RandomCell(seed uint64) Cell {
	random := rand.New(rand.NewPCG(seed, 0))
	members := 3 + random.IntN(7)
	switch random.IntN(3) {
	case 0:
		s := randomStatus(random)
		return Cell{Kind: s.Kind(fmt.Sprintf("status%+v", s)), Situation: LongIdle, Members: members}
	case 1:
		q := OwnQueue{PerCall: 1 << random.IntN(5), Polls: random.IntN(2) == 0}
		writes := 1 + random.IntN(1000)
		burst := BurstAmidWrites(fmt.Sprint("burst-of-", writes), writes)
		return Cell{Kind: q.Kind(fmt.Sprintf("own-queue%+v", q)), Situation: burst, Members: members}
	}
	keys, cost := 1+random.IntN(50), between(random, 0, 20*time.Millisecond)
	return Cell{Kind: NamedByKey(fmt.Sprintf("%d-keys-%v", keys, cost), keys, cost), Situation: Steady, Members: members}
}

func randomStatus(random *rand.Rand) Status {
	s := Status{Size: 10 + random.IntN(1200), Pause: between(random, 0, 10*time.Second), Queued: random.IntN(4) == 0}
	if random.IntN(2) == 0 {
		s.Period = between(random, 50*time.Second, 70*time.Second)
	}
	return s
}

// between returns a whole number of milliseconds.
func between(random *rand.Rand, low, high time.Duration) time.Duration {
	return (low + time.Duration(random.Int64N(int64(high-low)))).Truncate(time.Millisecond)
}
