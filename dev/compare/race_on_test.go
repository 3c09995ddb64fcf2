//go:build race

package compare

// raceDetector reports whether the race detector is enabled.
const raceDetector = true
