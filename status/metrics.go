package status

// This file decides which metrics a node has.

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
)

// Metric is a metric in the data model of Prometheus, with its current values.
type Metric struct {
	Name   string
	Help   string
	Type   string   // "gauge", "counter" or "histogram"
	Labels []string // names

	Series    []Series              // of a gauge or a counter; there may be none
	Histogram *memberlist.Histogram // of a histogram; its unit is the second
}

// Series is a value of a Metric.
type Series struct {
	Labels []string // values, in the order of Metric.Labels; valid UTF-8
	Value  float64
}

// Metrics returns the metrics that Handler serves, for exporters such as
// package promcollector. For one node, it always returns the same names.
// docs/monitoring.md and docs/cluster/monitoring.md list them.
func Metrics(list *memberlist.Memberlist) []Metric {
	s := list.Stats()
	all := slices.Concat(memberMetrics(&s), problemMetrics(list, &s), trafficMetrics(&s))
	if node := cluster.NodeOf(list); node != nil {
		all = slices.Concat(all, clusterMetrics(node), storeMetrics(node.InspectStore()), shardMetrics(node), kvMetrics(list))
	}
	return all
}

func gauge(name, help string, labels ...string) Metric {
	return Metric{Name: name, Help: help, Type: "gauge", Labels: labels}
}

func counter(name, help string, labels ...string) Metric {
	return Metric{Name: name, Help: help, Type: "counter", Labels: labels}
}

// plus returns m with a value added to the series that has the labels.
func (m Metric) plus(value float64, labels ...string) Metric {
	for i := range labels {
		labels[i] = strings.ToValidUTF8(labels[i], "\uFFFD")
	}
	i := slices.IndexFunc(m.Series, func(s Series) bool { return slices.Equal(s.Labels, labels) })
	if i < 0 {
		i, m.Series = len(m.Series), append(m.Series, Series{Labels: labels})
	}
	m.Series[i].Value += value
	return m
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func memberMetrics(s *memberlist.Stats) []Metric {
	members := gauge("memberlist_members", "Number of members by state, including this node.", "state")
	for _, state := range []memberlist.NodeStateType{memberlist.StateAlive, memberlist.StateSuspect, memberlist.StateDead, memberlist.StateLeft} {
		members = members.plus(float64(s.Members[state]), state.String())
	}
	return []Metric{
		members,
		gauge("memberlist_suppressed_members", "Number of failed members whose return is delayed by flap damping.").plus(float64(s.Suppressed)),
		gauge("memberlist_health_score", "Health score of this node. 0 is healthy.").plus(float64(s.HealthScore)),
		gauge("memberlist_ready", "1 if other members reach this node and it has the application's state, or if it has started the cluster.").plus(oneIf(s.Ready)),
		gauge("memberlist_start_time_seconds", "Time at which this node was started, in seconds since the epoch.").plus(float64(s.Start.UnixMilli()) / 1000),
		counter("memberlist_probes_total", "Number of probes of other members.").plus(float64(s.Probes)),
		counter("memberlist_failed_probes_total", "Number of probes without an answer.").plus(float64(s.FailedProbes)),
		counter("memberlist_suspicions_total", "Number of suspicions of members.").plus(float64(s.Suspicions)),
		counter("memberlist_refutations_total", "Number of suspicions of this node that it refuted.").plus(float64(s.Refutations)),
		counter("memberlist_reconnects_total", "Number of failed members that were found again.").plus(float64(s.Reconnects)),
		{Name: "memberlist_rtt_seconds", Help: "Round-trip time of direct pings.", Type: "histogram", Histogram: &s.RTT},
	}
}

// recentFailure is how long a failed member counts as a recent failure. It is
// listed for a day, but an alert for a member that was replaced must end sooner.
const recentFailure = time.Hour

// problemMetrics have a series only for what is wrong now. Dozens of zeros for
// each node would double the size of the metrics.
func problemMetrics(list *memberlist.Memberlist, s *memberlist.Stats) []Metric {
	problems := gauge("memberlist_problems", "Number of current problems of this node.", "code", "severity")
	for _, p := range list.Problems() {
		problems = problems.plus(1, p.Code, string(p.Severity))
	}
	failures := gauge("memberlist_recent_failures", "Number of members that failed within an hour and have not returned, by probable cause.", "cause")
	if s.Members[memberlist.StateDead] > 0 { // otherwise there is no need to copy the table
		for _, row := range list.MemberTable() {
			if row.Node.State == memberlist.StateDead && time.Since(row.Since) < recentFailure {
				failures = failures.plus(1, cmp.Or(row.CauseCode, "unknown"))
			}
		}
	}
	return []Metric{problems, failures}
}

func trafficMetrics(s *memberlist.Stats) []Metric {
	inOut := func(name, help string, in, out uint64) Metric {
		return counter(name, help, "direction").plus(float64(in), "in").plus(float64(out), "out")
	}
	queued := gauge("memberlist_queue_length", "Number of queued items.", "queue")
	for _, queue := range slices.Sorted(maps.Keys(s.Queued)) {
		queued = queued.plus(float64(s.Queued[queue]), queue)
	}
	dropped := counter("memberlist_dropped_total", "Number of discarded items by queue or layer and reason.", "queue", "reason")
	for _, key := range slices.Sorted(maps.Keys(s.Dropped)) {
		queue, reason, _ := strings.Cut(key, ": ")
		dropped = dropped.plus(float64(s.Dropped[key]), queue, reason)
	}
	return []Metric{
		inOut("memberlist_packets_total", "Number of datagrams.", s.Packets.In, s.Packets.Out),
		inOut("memberlist_packet_bytes_total", "Number of bytes in datagrams.", s.Packets.InBytes, s.Packets.OutBytes),
		inOut("memberlist_streams_total", "Number of TCP connections.", s.Streams.In, s.Streams.Out),
		inOut("memberlist_stream_bytes_total", "Number of bytes in TCP connections.", s.Streams.InBytes, s.Streams.OutBytes),
		queued, dropped,
	}
}

// clusterMetrics returns the metrics of a node of package cluster. Maps and topics
// are added up by kind, because a program may have thousands.
func clusterMetrics(node *cluster.Node) []Metric {
	members := gauge("memberlist_cluster_members", "Number of members by status, including this node.", "status")
	for _, status := range []cluster.Status{cluster.Starting, cluster.Serving, cluster.Unhealthy, cluster.Draining} {
		members = members.plus(0, status.String())
	}
	for _, m := range node.Members(cluster.Filter{}) {
		members = members.plus(1, m.Status.String())
	}
	keys := gauge("memberlist_shared_keys", "Number of keys in open maps, and of recent messages in open topics.", "kind")
	size := gauge("memberlist_shared_bytes", "Size of the keys and values in open maps and topics.", "kind")
	kept := gauge("memberlist_kept_maps", "Number of maps that this node stores for other members.").plus(0)
	for _, s := range node.Inspect(0) {
		if s.Kept {
			kept = kept.plus(1)
		} else {
			keys, size = keys.plus(float64(s.Len), s.Kind), size.plus(float64(s.Bytes), s.Kind)
		}
	}
	return []Metric{members, keys, size, kept, gauge("memberlist_cluster_serves", "1 if this node takes work.").plus(oneIf(node.Self().Serves))}
}

// storeMetrics count bytes as Options.MaxBytes does.
func storeMetrics(s cluster.StoreInfo) []Metric {
	return []Metric{
		gauge("memberlist_store_max_bytes", "Limit of the memory of shared data.").plus(float64(s.MaxBytes)),
		gauge("memberlist_store_live_bytes", "Memory of values and topic messages.").plus(float64(s.LiveBytes)),
		gauge("memberlist_store_tombstone_bytes", "Memory of the tombstones of deleted keys.").plus(float64(s.TombstoneBytes)),
		gauge("memberlist_store_evictable_bytes", "Memory of the tombstones that give way when the store is full.").plus(float64(s.EvictableBytes)),
		gauge("memberlist_store_kept_bytes", "Memory of the maps that this node stores for other members.").plus(float64(s.KeptBytes)),
		gauge("memberlist_store_tombstone_retention_seconds", "Time for which deletes are remembered.").plus(s.TombstoneRetention.Seconds()),
	}
}

// shardMetrics have the name of the shards in the label "shards". Programs may use
// "name" to distinguish their nodes.
func shardMetrics(node *cluster.Node) []Metric {
	configured := gauge("memberlist_shards_configured", "Number of shards with which this node has opened them.", "shards")
	effective := gauge("memberlist_shards_effective", "Number of shards that applies in the cluster.", "shards")
	here := gauge("memberlist_shards", "Number of shards on this node by state.", "shards", "state")
	starts := counter("memberlist_shard_starts_total", "Number of shards that have started on this node.", "shards")
	returns := counter("memberlist_shard_early_returns_total", "Number of functions of shards that returned before their context ended.", "shards")
	for _, s := range node.InspectShards() {
		configured = configured.plus(float64(s.Count), s.Name)
		effective = effective.plus(float64(len(s.Owners)), s.Name)
		here = here.plus(float64(len(s.Running)), s.Name, "running").
			plus(float64(len(s.Ending)), s.Name, "ending").
			plus(float64(len(s.Waiting)), s.Name, "waiting")
		starts, returns = starts.plus(float64(s.Starts), s.Name), returns.plus(float64(s.EarlyReturns), s.Name)
	}
	return []Metric{configured, effective, here, starts, returns}
}
