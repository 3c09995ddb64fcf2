// Package regions has the delays between 19 places on the earth, for tests of
// network coordinates.
package regions

import (
	"math"
	"time"
)

// Count is the number of regions.
const Count = 19

// places are latitudes and longitudes, in degrees.
var places = [Count][2]float64{
	{39, -77}, {40, -83}, {37, -122}, {46, -120}, {46, -74}, {-24, -47}, // the Americas
	{53, -6}, {52, 0}, {49, 2}, {50, 9}, {59, 18}, // Europe
	{-34, 18}, {26, 51}, {19, 73}, {1, 104}, {22, 114}, {38, 127}, {36, 140}, {-34, 151},
}

// Delay returns the one-way delay between two nodes. Node i is in region
// i % Count. Light travels 200 km per millisecond in fiber, and cables are 1.2
// to 1.6 times as long as the great circle, depending on the pair. So no
// coordinates fit exactly.
func Delay(a, b int) time.Duration {
	a, b = a%Count, b%Count
	const radian, earthRadius = math.Pi / 180, 6371
	p, q := places[a], places[b]
	cos := math.Sin(p[0]*radian)*math.Sin(q[0]*radian) + math.Cos(p[0]*radian)*math.Cos(q[0]*radian)*math.Cos((p[1]-q[1])*radian)
	km := earthRadius * math.Acos(min(cos, 1))
	detour := 1.2 + 0.1*float64((a*b+a+b)%5)
	return time.Duration((0.5 + km*detour/200) * float64(time.Millisecond))
}
