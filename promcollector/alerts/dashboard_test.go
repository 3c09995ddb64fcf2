package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
)

// dashboardQueries returns the queries of all panels, with values for the
// variables. The format is the "Dashboard JSON model" of Grafana.
func dashboardQueries(t *testing.T) (queries []string) {
	var dashboard struct {
		Panels []struct {
			Type, Title string
			Targets     []struct{ Expr string }
		}
	}
	text, err := os.ReadFile("dashboard.json")
	if err := errors.Join(err, json.Unmarshal(text, &dashboard)); err != nil {
		t.Fatal(err)
	}
	variables := strings.NewReplacer("$job", "shop", "$instance", ".*", "$__rate_interval", "2m",
		" or vector(0)", "") // it would hide a wrong query
	for _, panel := range dashboard.Panels {
		if len(panel.Targets) == 0 && panel.Type != "row" {
			t.Errorf("the panel %q has no query", panel.Title)
		}
		for _, target := range panel.Targets {
			queries = append(queries, variables.Replace(target.Expr))
		}
	}
	return queries
}

// Each query has a result for a cluster in which everything happens.
func TestDashboard(t *testing.T) {
	t.Parallel()
	queries := dashboardQueries(t)
	if len(queries) < 20 {
		t.Fatalf("there are only %d queries", len(queries))
	}
	record(t, func(j *job) {
		for _, name := range names[:3] {
			node := j.startNode(name, cluster.Options{})
			j.check(cluster.OpenMap[int](node, "prices").Put(name, 1))
			j.runShards(node, untilMoved)
		}
		j.startNode("d", cluster.Options{Check: func(context.Context) error { return errors.New("no database") }})
		j.run(time.Minute)
		j.kill("c")
		j.start("x", func(c *memberlist.Config) { c.Label = "test" })
		j.run(time.Minute)
	}).verify(queries, nil)
}
