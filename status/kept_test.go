package status_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/status"
)

func TestKeptMapsShowApartFromOwnOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		keeper := cluster.New(network.Config("keeper"), cluster.Options{})
		writer := cluster.New(network.Config("writer"), cluster.Options{Seeds: discover.Static(network.Addr("keeper"))})
		defer keeper.Close()
		err := errors.Join(
			keeper.Start(t.Context()), writer.Start(t.Context()),
			cluster.OpenMap[string](writer, "tenant").Put("key", strings.Repeat("x", 10_000)), writer.Close(),
		)
		if err != nil {
			t.Fatal(err)
		}
		got := make(map[string]float64)
		for _, m := range status.Metrics(keeper.Memberlist()) {
			for _, s := range m.Series {
				got[strings.TrimPrefix(m.Name, "memberlist_")] += s.Value
			}
		}
		if got["kept_maps"] != 1 || got["store_kept_bytes"] < 10_000 || got["store_live_bytes"] > 10_000 || got["shared_keys"] != 0 {
			t.Errorf("the keeper of one map of 10 kB has the metrics %v", got)
		}
		page := get(status.Handler(keeper.Memberlist(), status.SharedData(keeper)...), "/debug/members/json", "")
		if !strings.Contains(page.Body.String(), `"kept map"`) {
			t.Errorf("the page shows no kept map: %s", page.Body)
		}
	})
}
