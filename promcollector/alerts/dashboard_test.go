package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
)

// dashboardQueries returns the queries of all panels, with values for the
// variables. The format is the "Dashboard JSON model" of Grafana. top has those of
// the single numbers in the top row.
func dashboardQueries(t *testing.T) (queries, top []string) {
	var dashboard struct {
		Panels []struct {
			Type, Title string
			Targets     []struct {
				Expr    string
				Instant bool
			}
		}
	}
	text, err := os.ReadFile("dashboard.json")
	if err := errors.Join(err, json.Unmarshal(text, &dashboard)); err != nil {
		t.Fatal(err)
	}
	variables := strings.NewReplacer("$job", "shop", "$instance", ".*", "$__rate_interval", "2m")
	fallback := regexp.MustCompile(` or (vector\(0\)|0 \* .*)$`) // it would hide a wrong query
	for _, panel := range dashboard.Panels {
		if len(panel.Targets) == 0 && panel.Type != "row" {
			t.Errorf("the panel %q has no query", panel.Title)
		}
		for _, target := range panel.Targets {
			query := variables.Replace(target.Expr)
			queries = append(queries, fallback.ReplaceAllString(query, ""))
			if panel.Type != "stat" {
				continue
			}
			top = append(top, query)
			if !target.Instant {
				t.Errorf("the panel %q shows the last value in the time range, however old it is", panel.Title)
			}
		}
	}
	return queries, top
}

// When no node runs, the top row has no number except that of the nodes, which is 0.
func TestDashboardAfterTotalOutage(t *testing.T) {
	t.Parallel()
	_, top := dashboardQueries(t)
	var some, none []string
	for _, query := range top {
		if strings.HasPrefix(query, "count(memberlist_ready") {
			some = append(some, "("+query+") == 0")
		} else {
			none = append(none, query)
		}
	}
	if len(some) != 1 || len(none) < 3 {
		t.Fatalf("the top row has the queries %q", top)
	}
	record(t, func(j *job) {
		j.startNode("a", cluster.Options{})
		j.run(time.Minute)
		j.kill("a")
		j.run(10 * time.Minute)
	}).verify(some, none)
}

// Each query has a result for a cluster in which everything happens.
func TestDashboard(t *testing.T) {
	t.Parallel()
	queries, _ := dashboardQueries(t)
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
