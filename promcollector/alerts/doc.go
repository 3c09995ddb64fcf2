// Package alerts tests memberlist.yml, the alerting rules for Prometheus, and
// dashboard.json, the dashboard for Grafana. The tests record the metrics of
// clusters in virtual time, and evaluate rules and queries with promtool.
package alerts
