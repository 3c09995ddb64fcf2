package memberlist_test

import (
	"log"
	"strings"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// filler is a broadcast of that many bytes.
type filler int

func (f filler) Message() []byte          { return make([]byte, f) }
func (filler) Invalidates(Broadcast) bool { return false }
func (filler) Finished()                  {}

func TestNodeWarnsOnceOfMistakesWithQueue(t *testing.T) {
	const tooFew, tooLong = "TransmitLimitedQueue.RetransmitMult", "Config.LargeBroadcastSize"
	three := func() int { return 3 }
	for name, c := range map[string]struct {
		members, mult       int
		numNodes            func() int
		size, header, large int
		want                string
	}{
		"no RetransmitMult":       {members: 3, numNodes: three, size: 1, want: tooFew},
		"no NumNodes":             {members: 10, mult: 4, size: 1, want: tooFew},
		"NumNodes of a nil list":  {members: 3, mult: 4, numNodes: (*Memberlist)(nil).NumMembers, size: 1, want: tooFew},
		"one transmission serves": {members: 2, size: 1},
		"NumNodes would not help": {members: 9, mult: 4, size: 1},
		"low RetransmitMult":      {members: 3, mult: 1, numNodes: three, size: 1},
		"longest that fits":       {members: 2, size: 1394},
		"one byte more":           {members: 2, size: 1395, want: tooLong},
		"header of the Delegate":  {members: 2, size: 1394, header: 1, want: tooLong},
		"large broadcast":         {members: 2, size: 5000, large: 5000},
		"too large for that":      {members: 2, size: 5001, large: 5000, want: tooLong},
	} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			var logged strings.Builder
			queue := &TransmitLimitedQueue{RetransmitMult: c.mult, NumNodes: c.numNodes}
			m := env.Create("m", func(conf *Config) {
				conf.Slog, conf.LogOutput, conf.Logger = nil, nil, log.New(&logged, "", 0)
				conf.LargeBroadcastSize = c.large
				conf.Delegate = &App{Broadcasts: func(overhead, limit int) [][]byte { return queue.GetBroadcasts(overhead+c.header, limit) }}
			})
			env.Join(m, env.Cluster(c.members - 1)[0])
			for range 2 {
				queue.QueueBroadcast(filler(c.size))
				queue.QueueBroadcast(filler(c.size))
				time.Sleep(11 * time.Second) // longer than the log suppresses repeats
			}
			m.Shutdown()
			text := logged.String()
			if strings.Count(text, "[WARN]") != min(1, len(c.want)) || !strings.Contains(text, c.want) {
				t.Errorf("%s: want a warning only about %q, got:\n%s", name, c.want, text)
			}
		})
	}
}
