package status

import (
	"sync"
	"time"

	"github.com/memberlist/memberlist"
)

// The plots show the last hour, with few enough points to send all of them in
// each response. page.js assumes this period.
const (
	samplePeriod = 10 * time.Second
	maxSamples   = 360 // the samples of an hour
)

// samples are the values of the plots on the page, oldest first.
type samples struct {
	Members []int     `json:"members"`
	RTT     []int64   `json:"rtt"`     // mean, in microseconds
	Packets []float64 `json:"packets"` // per second, sent and received
	Drops   []uint64  `json:"drops"`   // since the previous sample
}

// sampler records a sample of the statistics at regular intervals.
type sampler struct {
	node    *memberlist.Memberlist
	members *memberTable

	mu   sync.Mutex // guards the following fields
	all  samples
	last memberlist.Stats // the statistics at the latest sample
	at   time.Time        // the time of the latest sample
}

// startSampler returns a sampler that runs until the node shuts down.
func startSampler(list *memberlist.Memberlist, members *memberTable) *sampler {
	s := &sampler{node: list, members: members, last: list.Stats(), at: time.Now()}
	members.read() // the first call makes the node record round-trip times
	time.AfterFunc(samplePeriod, s.run)
	return s
}

// run takes a sample, and starts a timer for the next one unless the node has
// shut down.
func (s *sampler) run() {
	if stopped(s.node) {
		return
	}
	s.members.read() // so that their labels are known if they fail while nobody looks
	now := s.node.Stats()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = s.withCurrent(&now)
	s.last, s.at = now, time.Now()
	time.AfterFunc(samplePeriod, s.run)
}

// list returns the recorded samples and a further one, which covers the time
// since the latest recorded sample. stats are the current statistics.
func (s *sampler) list(stats *memberlist.Stats) samples {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.withCurrent(stats)
}

// withCurrent returns the recorded samples and a further one, which is computed
// from the difference between stats and s.last. The caller holds s.mu.
func (s *sampler) withCurrent(stats *memberlist.Stats) samples {
	if stats.Packets.In < s.last.Packets.In || dropped(stats) < dropped(&s.last) {
		stats = &s.last // run has recorded a sample after stats were read
	}
	rtt := int64(0)
	if n := stats.RTT.Count - s.last.RTT.Count; n > 0 {
		rtt = (stats.RTT.Sum - s.last.RTT.Sum).Microseconds() / int64(n)
	} else if len(s.all.RTT) > 0 { // no new measurement: repeat the latest value
		rtt = s.all.RTT[len(s.all.RTT)-1]
	}
	packets := stats.Packets.In + stats.Packets.Out - s.last.Packets.In - s.last.Packets.Out
	return samples{
		Members: appendSample(s.all.Members, stats.Members[memberlist.StateAlive]+stats.Members[memberlist.StateSuspect]),
		RTT:     appendSample(s.all.RTT, rtt),
		Packets: appendSample(s.all.Packets, float64(packets)/max(time.Since(s.at).Seconds(), 1)),
		Drops:   appendSample(s.all.Drops, dropped(stats)-dropped(&s.last)),
	}
}

// appendSample returns a new slice with the latest samples of list and x. Its
// length is at most maxSamples.
func appendSample[T any](list []T, x T) []T {
	if len(list) >= maxSamples {
		list = list[len(list)-maxSamples+1:]
	}
	return append(list[:len(list):len(list)], x)
}

// dropped returns the number of all discarded items.
func dropped(s *memberlist.Stats) (sum uint64) {
	for _, n := range s.Dropped {
		sum += n
	}
	return sum
}
