package vivaldi

import "math"

// The encoding has the position and the height as signed numbers of 3 bytes,
// big-endian, in units of 2 µs. A byte with the error follows, in units of
// 1/255. Integers leave no room for NaN or infinity.
const (
	// Size is the length of an encoded coordinate.
	Size = 3*(dimensions+1) + 1

	unit       = 2e-6 // in seconds
	maxSeconds = 16   // less than 2^23 units
)

// Append appends the encoded coordinate.
func (c Coordinate) Append(b []byte) []byte {
	for _, x := range c.position {
		b = appendSeconds(b, x)
	}
	return append(appendSeconds(b, c.height), byte(math.Round(float64(c.err)*255)))
}

// Parse decodes the result of Append. It ignores further bytes, which later
// versions may add. It returns false if b is no coordinate.
func Parse(b []byte) (c Coordinate, ok bool) {
	if len(b) < Size {
		return Coordinate{}, false
	}
	for i := range c.position {
		c.position[i] = seconds(b[3*i:])
	}
	c.height = seconds(b[3*dimensions:])
	c.err = max(minError, float32(b[Size-1])/255)
	if c.height < 0 {
		return Coordinate{}, false
	}
	return c, true
}

func appendSeconds(b []byte, x float32) []byte {
	n := int32(math.Round(float64(x) / unit))
	return append(b, byte(n>>16), byte(n>>8), byte(n))
}

func seconds(b []byte) float32 {
	return float32(float64(int32(int8(b[0]))<<16|int32(b[1])<<8|int32(b[2])) * unit)
}
