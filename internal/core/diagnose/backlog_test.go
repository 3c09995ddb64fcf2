package diagnose

import (
	"math"
	"strings"
	"testing"
)

// The queue can do 100 units between two samples. A course has a character for
// each sample, which is ! while the backlog lasts.
func TestBacklogLastsUnlessItDrains(t *testing.T) {
	const unbounded = math.MaxInt64
	quiet := strings.Repeat(".", 80)
	for name, tc := range map[string]struct {
		arrivals []int64 // before each sample; the last one repeats
		room     int64
		blocked  int // samples before the queue begins to work
		course   string
	}{
		"full load":              {[]int64{100}, unbounded, 0, quiet},
		"stays at the limit":     {[]int64{200, 100}, unbounded, 0, quiet},
		"stays above the limit":  {[]int64{201, 100}, unbounded, 0, "......!!!!"},
		"slight overload":        {[]int64{120}, unbounded, 0, "...........!!!"},
		"overload ends":          {[]int64{250, 150, 150, 150, 150, 150, 150, 0}, unbounded, 0, "......!!!!.."},
		"sways around the limit": {[]int64{210, 100, 100, 100, 100, 100, 100, 80, 120, 80, 120}, unbounded, 0, "......!!!!!"},
		"burst of 55 minutes":    {[]int64{33000, 0}, unbounded, 0, quiet},
		"burst of 65 minutes":    {[]int64{39000, 0}, unbounded, 0, "......!!!!"},
		"burst beside load":      {[]int64{900, 900, 900, 30}, unbounded, 0, quiet},
		"blocked, then drains":   {[]int64{2000, 10}, unbounded, 30, quiet},
		"short queue overflows":  {[]int64{150}, 10, 0, "......!!!!"},
		"overflows once":         {[]int64{500, 100}, 10, 0, quiet},
	} {
		var b Backlog
		var s Sample
		course := []byte(quiet[:len(tc.course)])
		for i := range course {
			s.Waiting += tc.arrivals[min(i, len(tc.arrivals)-1)]
			if done := min(s.Waiting, 100); i >= tc.blocked {
				s.Waiting, s.Done = s.Waiting-done, s.Done+done
			}
			dropped := max(0, s.Waiting-tc.room)
			s.Waiting, s.Dropped = s.Waiting-dropped, s.Dropped+dropped
			if b.Add(s) {
				course[i] = '!'
			}
		}
		if string(course) != tc.course {
			t.Errorf("%s:\n got %s\nwant %s", name, course, tc.course)
		}
	}
}
