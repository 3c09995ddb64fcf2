package statesync_test

import (
	"slices"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

func onlyRepairs(c *Config) { c.PushPullInterval = time.Hour }

func TestLeaveAfterOutage(t *testing.T) {
	const afterRepair = 8 * time.Second
	for name, c := range map[string]struct {
		tweak            func(*Config)
		state, broadcast string        // of w0, during the outage
		gateways         bool          // the others keep no state
		back             time.Duration // before Leave; negative if it is still cut off
		handsOver, warns bool
	}{
		"at once":                      {state: "old new", broadcast: "new", handsOver: true},
		"before the repair":            {state: "old new", broadcast: "new", back: 400 * time.Millisecond, handsOver: true},
		"after the repair":             {state: "old new", broadcast: "new", back: afterRepair},
		"after a repair with gateways": {state: "old new", broadcast: "new", back: afterRepair, gateways: true, handsOver: true, warns: true},
		"without push/pulls":           {state: "old new", broadcast: "new", back: time.Minute, tweak: noPushPulls, handsOver: true},
		"still cut off":                {state: "old new", broadcast: "new", back: -1, handsOver: true, warns: true},
		"without a broadcast":          {state: "old"},
		"without a state":              {broadcast: "event", gateways: true, handsOver: true, warns: true},
		"without a state, later":       {broadcast: "event", gateways: true, back: afterRepair},
	} {
		t.Run(name, func(t *testing.T) {
			if c.tweak == nil {
				c.tweak = onlyRepairs
			}
			withWriters(t, 5, c.tweak, func(t *testing.T, network *memberlisttest.Network, all []*writer) {
				w, others := all[0], all[1:]
				for _, other := range others {
					if c.gateways {
						other.dropState()
					} else {
						other.merge([]byte("old"), false)
					}
				}
				network.Partition([]string{"w0"})
				w.merge([]byte(c.state), false)
				if c.broadcast != "" {
					w.queue.QueueBroadcast(word(c.broadcast))
				}
				time.Sleep(3 * time.Second)
				if c.back >= 0 {
					network.Heal()
					time.Sleep(c.back)
				}
				asked := w.asked.Load()
				w.leave(t, 10*time.Second, 10*time.Second, c.warns)
				if handsOver := w.asked.Load() > asked; handsOver != c.handsOver {
					t.Errorf("Leave calls LocalState: %v, want %v", handsOver, c.handsOver)
				}
				if !c.warns && !anyHas(others, c.state) {
					t.Error("no member that stays has the write")
				}
			})
		})
	}
}

func anyHas(members []*writer, state string) bool {
	return slices.ContainsFunc(members, func(w *writer) bool { return string(w.localState()) == state })
}
