// Package vivaldi implements network coordinates: the distance between the
// coordinates of two nodes estimates the round-trip time between them.
//
// The algorithm is that of F. Dabek, R. Cox, F. Kaashoek, R. Morris, "Vivaldi: A
// Decentralized Network Coordinate System", SIGCOMM 2004, figure 3, with the
// heights of section 5.4. An addition limits the effect of wrong
// coordinates and of delayed acks: see [Coordinate.Observe].
package vivaldi

import (
	"math"
	"math/rand/v2"
	"time"
)

const (
	// dimensions suffice for the surface of the earth.
	dimensions = 3

	// moveGain and errorGain are c_c and c_e of the paper.
	moveGain  = 0.5
	errorGain = 0.25
	// meanGain is the weight of a sample in the mean round-trip time, as in TCP
	// (RFC 6298).
	meanGain = 0.125
	// heightGain slows heights down. Otherwise they take up the errors of the
	// first seconds, and need minutes to shrink.
	heightGain = 0.25
	// outlier is how many times the relative error of a sample may exceed the
	// error that the other node states, before the sample loses weight. A
	// packet that has waited in a queue then moves the node little.
	outlier = 3
	// A sample with a relative error above absurd is ignored. After maxAbsurd of
	// them in a row, it is this node's coordinate that is wrong.
	absurd, maxAbsurd = 10, 8

	// minError keeps a node able to move when the network changes.
	minError = 0.05
	// minHeight is the lowest height in seconds. A height changes in proportion
	// to its value, so it could never leave 0.
	minHeight = 10e-6
	// minRTT replaces shorter round-trip times, in seconds. A coarse clock may
	// measure 0.
	minRTT = 2 * minHeight
)

// Coordinate is the position of a node. The zero value is invalid: use
// [Initial] or [Parse].
type Coordinate struct {
	position [dimensions]float32 // in seconds
	height   float32             // in seconds: the delay of the node's own link
	err      float32             // the relative error that the node expects, from minError to 1
	meanRTT  float32             // in seconds: the moving average of the samples; not sent
	ignored  uint8               // number of absurd samples in a row; not sent
}

// Initial returns the coordinate of a node that has measured nothing.
func Initial() Coordinate { return Coordinate{height: minHeight, err: 1} }

// Valid reports whether c is not the zero value.
func (c Coordinate) Valid() bool { return c.err > 0 }

// RTT estimates the round-trip time between two different nodes.
func (c Coordinate) RTT(other Coordinate) time.Duration {
	_, length := c.from(other)
	return time.Duration((length + float64(c.height+other.height)) * float64(time.Second))
}

// from returns the vector from the position of other to that of c, and its
// length.
func (c Coordinate) from(other Coordinate) (v [dimensions]float64, length float64) {
	for i := range v {
		v[i] = float64(c.position[i] - other.position[i])
		length += v[i] * v[i]
	}
	return v, math.Sqrt(length)
}

// Observe moves c after a round trip to the node at other was measured. seed
// chooses the direction if both have the same position.
//
// In the paper, the weight of a sample depends on the error that the other node
// states. Here an outlier has less weight, and an absurd sample none. Errors are
// relative to rtt, or to the mean round-trip time if that is longer. Otherwise a
// node would ignore a neighbor from which it is as far as from another region,
// and the two would never meet. So whatever one node states, it moves c by at
// most moveGain × outlier × the error of c × that time, unless it is the only
// one in maxAbsurd samples in a row.
func (c *Coordinate) Observe(other Coordinate, rtt time.Duration, seed uint64) {
	measured := max(rtt.Seconds(), minRTT)
	miss := measured - c.RTT(other).Seconds()
	own, relative := float64(c.err), math.Abs(miss)/max(measured, float64(c.meanRTT))
	c.meanRTT += meanGain * (float32(measured) - c.meanRTT)
	if relative > absurd {
		c.ignored++
		if c.ignored == maxAbsurd {
			*c = Coordinate{position: other.position, height: minHeight, err: 1}
		}
		return
	}
	c.ignored = 0
	weight := own / (own + max(float64(other.err), relative/outlier))
	c.err = float32(max(minError, own+errorGain*weight*(min(relative, 1)-own)))
	c.move(other, moveGain*weight*miss, seed)
}

// move moves c away from other, or towards it if step is negative. Position and
// height share the step as they share the distance.
func (c *Coordinate) move(other Coordinate, step float64, seed uint64) {
	v, length := c.from(other)
	heights := float64(c.height + other.height)
	if length < unit { // the same position
		v, length = randomVector(heights, seed), heights
	}
	scale := step / (length + heights)
	for i := range v {
		c.position[i] = float32(min(max(float64(c.position[i])+scale*v[i], -maxSeconds), maxSeconds))
	}
	c.height = float32(min(max(float64(c.height)+heightGain*scale*heights, minHeight), maxSeconds))
}

// randomVector returns a vector of the given length in a random direction.
func randomVector(length float64, seed uint64) (v [dimensions]float64) {
	var r rand.PCG
	r.Seed(seed, seed)
	sum := 0.0
	for i := range v {
		v[i] = float64(int32(r.Uint64())) + 0.5 // never 0
		sum += v[i] * v[i]
	}
	for i := range v {
		v[i] *= length / math.Sqrt(sum)
	}
	return v
}
