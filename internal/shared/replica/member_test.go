package replica

import (
	"testing"
	"time"
)

// While data changes, each member compares its data every few seconds, and not every
// 5 to 15. So values that were lost in the network arrive soon.
func TestComparisonsAfterChanges(t *testing.T) {
	c := newAbsences(t, 2, 1)
	for i := range 50 {
		if err := c.members[i%2].Put(c.time(), c.spaces[i%2], "key", "value", 0); err != nil {
			t.Fatal(err)
		}
		for c.deliver() {
		}
		for j, m := range c.members {
			if pause := m.compareAt - c.now; pause > 3*time.Second {
				t.Errorf("change %d: member %d compares its data after %v", i, j, pause)
			}
		}
		c.run(time.Minute, time.Second)
	}
}
