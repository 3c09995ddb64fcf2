package main

import (
	"maps"
	"slices"
	"time"
)

// frame is a snapshot of the cluster for the plots.
type frame struct {
	At     float64  // seconds since the beginning of the scenario
	Sizes  [][2]int // {m, n} means that n healthy nodes have m members in their member lists
	Faulty [][2]int // the same for nodes with faults
	Mean   float64  // mean of all nodes: bytes sent per second since the previous frame
	Most   float64  // maximum of all nodes: bytes sent per second since the previous frame
}

// framesPerRun is the number of frames per run. A plot then has one for about
// three pixels.
const framesPerRun = 240

// takeFrames schedules the snapshots for the plots, at regular intervals.
func (t *trial) takeFrames() {
	interval := t.duration / framesPerRun
	bytesSent := make(map[int]int)
	t.takeFrame(interval, bytesSent) // only initializes bytesSent
	t.sim.Every(interval, func() bool {
		t.frames = append(t.frames, t.takeFrame(interval, bytesSent))
		return t.elapsed() < t.duration
	})
}

// takeFrame returns a snapshot of the cluster. interval is the time since the
// previous snapshot. bytesSent has the number of bytes that each node had sent
// at that time. takeFrame updates it.
func (t *trial) takeFrame(interval time.Duration, bytesSent map[int]int) frame {
	f := frame{At: t.elapsed().Seconds()}
	healthy, faulty := make(map[int]int), make(map[int]int)
	running := 0
	for i, n := range t.sim.Nodes() {
		x := n.Traffic()
		total := x.BytesOut + x.StreamBytes
		rate := float64(total-bytesSent[i]) / interval.Seconds()
		bytesSent[i] = total
		if n.Ended() {
			continue
		}
		running++
		f.Mean, f.Most = f.Mean+rate, max(f.Most, rate) // Mean is a sum until the loop ends
		if t.faulty[n.Name] {
			faulty[n.Machine().NumAlive()]++
		} else {
			healthy[n.Machine().NumAlive()]++
		}
	}
	f.Mean /= float64(max(1, running))
	f.Sizes, f.Faulty = pairs(healthy), pairs(faulty)
	return f
}

// pairs returns the keys and values of m as pairs, sorted by key.
func pairs(m map[int]int) (list [][2]int) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		list = append(list, [2]int{key, m[key]})
	}
	return list
}
