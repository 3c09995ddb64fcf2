package promcollector_test

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-metrics"
	promsink "github.com/hashicorp/go-metrics/prometheus"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/promcollector"
	"github.com/memberlist/memberlist/status"
)

// withNodes starts the nodes a and b in a synctest bubble and calls f. The
// nodes have not joined each other.
func withNodes(t *testing.T, f func(t *testing.T, a, b *memberlist.Memberlist)) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		var nodes []*memberlist.Memberlist
		for _, name := range []string{"a", "b"} {
			m, err := memberlist.Create(network.Config(name))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { m.Shutdown() })
			nodes = append(nodes, m)
		}
		f(t, nodes[0], nodes[1])
	})
}

// scrape returns the metrics of a node in the text format.
func scrape(t *testing.T, list *memberlist.Memberlist) string {
	t.Helper()
	r := prometheus.NewPedanticRegistry() // compares Collect with Describe
	r.MustRegister(promcollector.New(list))
	w := httptest.NewRecorder()
	promhttp.HandlerFor(r, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if w.Code != 200 {
		t.Fatal(w.Body)
	}
	return w.Body.String()
}

// statusMetrics returns the metrics that package status serves.
func statusMetrics(list *memberlist.Memberlist) string {
	w := httptest.NewRecorder()
	status.Handler(list).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

// lines returns the sorted lines of a text.
func lines(text string) []string {
	list := strings.Split(strings.TrimSpace(text), "\n")
	slices.Sort(list)
	return list
}

// series returns the lines of a text without their values.
func series(text string) []string {
	list := slices.DeleteFunc(lines(text), func(line string) bool {
		return strings.Contains(line, "memberlist_problems") || strings.Contains(line, "memberlist_recent_failures")
	})
	for i, line := range list {
		if !strings.HasPrefix(line, "#") {
			list[i] = line[:strings.LastIndex(line, " ")]
		}
	}
	return list
}

// TestLint checks the metrics with promlint, which knows the conventions of
// Prometheus.
func TestLint(t *testing.T) {
	withNodes(t, func(t *testing.T, a, _ *memberlist.Memberlist) {
		for source, text := range map[string]string{"promcollector": scrape(t, a), "package status": statusMetrics(a)} {
			problems, err := promlint.New(strings.NewReader(text)).Lint()
			if err != nil || len(problems) > 0 || !strings.Contains(text, `memberlist_members{state="alive"} 1`) {
				t.Errorf("%s: %v, %v in\n%s", source, problems, err, text)
			}
		}
	})
}

// The first scrape must contain all series, even if their value is still 0. Only
// problems and failures appear and disappear.
func TestFirstScrapeIsComplete(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b *memberlist.Memberlist) {
		first := series(scrape(t, a))
		if _, err := b.Join([]string{a.LocalNode().Address()}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		b.Shutdown()
		time.Sleep(time.Minute)
		if later := series(scrape(t, a)); !slices.Equal(first, later) {
			t.Errorf("the first scrape has\n%s\na later one\n%s", strings.Join(first, "\n"), strings.Join(later, "\n"))
		}
		a.Shutdown()
		if stopped := series(scrape(t, a)); !slices.Equal(first, stopped) {
			t.Errorf("after Shutdown there are only\n%s", strings.Join(stopped, "\n"))
		}
	})
}

// TestSameMetricsAsStatus compares the metrics with those of package status,
// because alerting rules and dashboards must work with both.
func TestSameMetricsAsStatus(t *testing.T) {
	withNodes(t, func(t *testing.T, a, b *memberlist.Memberlist) {
		if _, err := b.Join([]string{a.LocalNode().Address()}); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(time.Minute)
		got, want := lines(scrape(t, a)), lines(statusMetrics(a))
		if !slices.Equal(got, want) {
			t.Errorf("promcollector exports\n%s\npackage status\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

// A program that exports go-metrics to Prometheus also registers the collector,
// before or after it configures go-metrics.
func TestBesideGoMetrics(t *testing.T) {
	defer metrics.NewGlobal(&metrics.Config{ServiceName: "ended"}, new(metrics.BlackholeSink))
	for _, conf := range []metrics.Config{
		{ServiceName: "shop"},
		{},
		{HostName: "h", EnableHostname: true},
		{HostName: "h", EnableHostname: true, EnableHostnameLabel: true},
		{ServiceName: "shop", EnableServiceLabel: true},
	} {
		withNodes(t, func(t *testing.T, a, _ *memberlist.Memberlist) {
			synctest.Wait() // the nodes have started without a sink
			r := prometheus.NewRegistry()
			r.MustRegister(promcollector.New(a))
			sink, err := promsink.NewPrometheusSinkFrom(promsink.PrometheusOpts{Registerer: r})
			if err != nil {
				t.Fatal(err)
			}
			conf.FilterDefault = true
			if _, err := metrics.NewGlobal(&conf, sink); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			families, err := r.Gather()
			scores := 0
			for _, f := range families {
				if strings.HasSuffix(f.GetName(), "memberlist_health_score") {
					scores += len(f.Metric)
				}
			}
			if err != nil || scores < 2 {
				t.Errorf("%+v: %d health scores, %v", conf, scores, err)
			}
		})
	}
}
