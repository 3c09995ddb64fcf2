package workload

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

// RandomCell returns a cell whose sizes and times follow from the seed. They stay
// within the limits for which the migration guide names no disadvantage.
func RandomCell(seed uint64) Cell {
	random := rand.New(rand.NewPCG(seed, 0))
	members := 3 + random.IntN(7)
	switch random.IntN(4) {
	case 0:
		s := randomStatus(random)
		return Cell{Kind: s.Kind(fmt.Sprintf("status%+v", s)), Situation: LongIdle, Members: members}
	case 1:
		q := OwnQueue{PerCall: 1 << random.IntN(5), Polls: random.IntN(2) == 0}
		writes := 1 + random.IntN(1000)
		burst := BurstAmidWrites(fmt.Sprint("burst-of-", writes), writes)
		return Cell{Kind: q.Kind(fmt.Sprintf("own-queue%+v", q)), Situation: burst, Members: members}
	case 2:
		return randomOutage(random, members)
	}
	keys, cost := 1+random.IntN(50), between(random, 0, 20*time.Millisecond)
	return Cell{Kind: NamedByKey(fmt.Sprintf("%d-keys-%v", keys, cost), keys, cost), Situation: Steady, Members: members}
}

// randomOutage draws outages from 50 ms to a minute, each order of magnitude equally
// often.
func randomOutage(random *rand.Rand, members int) Cell {
	kinds := []Kind{Forwarding, Forwarding, Forwarding, Unversioned, ShortMemory, Commands}
	faults := []Fault{Unplugged, Halves, Deaf, Mute, Flapping, Rebooted}
	length := time.Duration(50*math.Pow(1200, random.Float64())) * time.Millisecond
	return Cell{Kind: kinds[random.IntN(len(kinds))], Situation: faults[random.IntN(len(faults))].For(length), Members: members}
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
