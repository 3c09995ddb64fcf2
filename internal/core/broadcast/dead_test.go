package broadcast

import (
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/core/swim"
)

func TestCopiesForADeadMember(t *testing.T) {
	for name, c := range map[string]struct {
		app    app
		option func(*Options)
		sends  []string
	}{
		"they use up no transmission": {queueOf(2, "a").get, func(*Options) {}, []string{"1:a 7:a 2:a"}},
		"also without a queue":        {script("a", "a"), func(*Options) {}, []string{"1:a 7:a 2:a"}},
		"none of a backlog":           {queueOf(2, long, long, long).get, func(*Options) {}, []string{"1:L 7:L 2:L", "1:L 2:L"}},
		"none of shared data":         {script(), shared("a"), []string{"1:a"}},
		"none of a large broadcast":   {script("a " + long + long), (&largeSink{busyAt: 9}).install, []string{"1:a 7:a"}},
		"none on a custom transport":  {queueOf(2, "a").get, func(o *Options) { o.OverUDP = false }, []string{"1:a 2:a"}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t, 5, c.app, func(o *Options) { o.OverUDP = true }, c.option)
			n.dead = []swim.Target{member(7), member(8)}
			for _, want := range c.sends {
				n.wantSend(strings.Fields(want)...)
			}
		})
	}
}
