// Package promcollector exports the statistics of a memberlist node as
// Prometheus metrics:
//
//	prometheus.MustRegister(promcollector.New(list))
//
// All metric names begin with memberlist_. Package status serves the
// same metrics at /metrics, so Prometheus should scrape only one of the two.
//
// If the program has configured go-metrics without a prefix, its Prometheus
// sink exports memberlist_health_score, too. The series of this package then
// has the label source="promcollector". Do not list this gauge in the sink's
// GaugeDefinitions, or scrapes fail.
//
// The directory alerts has alerting rules and a Grafana dashboard for these
// metrics.
//
// OpenTelemetry reads the metrics through its bridge for Prometheus:
//
//	import bridge "go.opentelemetry.io/contrib/bridges/prometheus"
//
//	producer := bridge.NewMetricProducer() // of prometheus.DefaultGatherer
//	reader := metric.NewPeriodicReader(exporter, metric.WithProducer(producer))
//	provider := metric.NewMeterProvider(metric.WithReader(reader))
package promcollector

import (
	"github.com/hashicorp/go-metrics"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/status"
)

// New returns a collector of the statistics of a node. The collector reads the
// statistics only when the metrics are collected. It may remain registered
// after Shutdown.
//
// To register several nodes of one program, give each a label with
// prometheus.WrapRegistererWith.
func New(list *memberlist.Memberlist) prometheus.Collector {
	if list == nil {
		panic("promcollector: New needs a Memberlist: create it first")
	}
	return &collector{list}
}

type collector struct{ list *memberlist.Memberlist }

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, m := range c.metrics() {
		ch <- prometheus.NewDesc(m.Name, m.Help, m.Labels, nil)
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	for _, m := range c.metrics() {
		desc, kind := prometheus.NewDesc(m.Name, m.Help, m.Labels, nil), prometheus.GaugeValue
		if m.Type == "counter" {
			kind = prometheus.CounterValue
		}
		for _, s := range m.Series {
			ch <- prometheus.MustNewConstMetric(desc, kind, s.Value, s.Labels...)
		}
		if m.Histogram != nil {
			ch <- histogram(desc, m.Histogram)
		}
	}
}

// metrics returns the metrics of the node.
//
// The Prometheus sink of go-metrics exports the health score under the same
// name, and uses this name as its help text. A Registry fails as a whole if two
// help texts of a metric differ, or if two of its series have the same labels:
// see Registry.Gather. Both names are in use, so neither can change.
func (c *collector) metrics() []status.Metric {
	all := status.Metrics(c.list)
	for i := range all {
		if m := &all[i]; m.Name == "memberlist_health_score" && sinkUsesSameNames() {
			m.Help, m.Labels, m.Series[0].Labels = m.Name, []string{"source"}, []string{"promcollector"}
		}
	}
	return all
}

// sinkUsesSameNames reports whether the program has configured go-metrics so
// that its gauges get no prefix. It cannot be asked for the kind of its sink.
func sinkUsesSameNames() bool {
	m := metrics.Default()
	configured := m.TimerGranularity != 0 || m.FilterDefault
	prefixed := m.EnableTypePrefix || m.ServiceName != "" && !m.EnableServiceLabel ||
		m.HostName != "" && m.EnableHostname && !m.EnableHostnameLabel
	return configured && !prefixed
}

// histogram converts h to a Prometheus histogram. A Prometheus bucket also
// counts the values of all lower buckets, but a bucket of h does not.
func histogram(d *prometheus.Desc, h *memberlist.Histogram) prometheus.Metric {
	buckets, sum := make(map[float64]uint64), uint64(0)
	for i, n := range h.Buckets[:len(h.Buckets)-1] { // without the last one, which has no upper bound
		sum += n
		buckets[h.Bound(i).Seconds()] = sum
	}
	return prometheus.MustNewConstHistogram(d, h.Count, h.Sum.Seconds(), buckets)
}
