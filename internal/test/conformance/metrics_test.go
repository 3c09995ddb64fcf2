package conformance

import (
	"testing"
	"time"

	"github.com/hashicorp/go-metrics"

	. "github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// The rounds of a node with a Delegate run on another goroutine. They must have a
// sample, too.
func TestGossipRoundsWithDelegateAreMeasured(t *testing.T) {
	const century = 100 * 365 * 24 * time.Hour // a sink loses its data at the end of an interval
	install := func(sink metrics.MetricSink) {
		if _, err := metrics.NewGlobal(&metrics.Config{FilterDefault: true, TimerGranularity: time.Millisecond}, sink); err != nil {
			t.Fatal(err)
		}
	}
	sink := metrics.NewInmemSink(century, century)
	install(sink)
	defer install(new(metrics.BlackholeSink))
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var interval time.Duration
		app := &App{Broadcasts: func(int, int) [][]byte { return [][]byte{[]byte("news")} }}
		env.Cluster(2, app.Install, func(c *Config) { interval = c.GossipInterval })
		time.Sleep(100 * interval)
		if s, ok := sink.Data()[0].Samples["memberlist.gossip"]; !ok || s.Count < 150 {
			t.Errorf("two nodes with 100 rounds each have the samples %v", s)
		}
	})
}
