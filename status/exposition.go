package status

// This file writes metrics in the text format 0.0.4 of Prometheus: see
// "Exposition formats" in its documentation.

import (
	"fmt"
	"io"
	"strings"

	"github.com/memberlist/memberlist"
)

// labelEscaper escapes the value of a label. The format allows no other escapes.
var labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// writeMetrics writes the metrics that have values.
func writeMetrics(w io.Writer, metrics []Metric) {
	for _, m := range metrics {
		if len(m.Series) == 0 && m.Histogram == nil {
			continue
		}
		fmt.Fprintf(w, "# HELP %s %s\n# TYPE %s %s\n", m.Name, m.Help, m.Name, m.Type)
		for _, s := range m.Series {
			fmt.Fprintf(w, "%s%s %v\n", m.Name, labelText(m.Labels, s.Labels), s.Value)
		}
		if m.Histogram != nil {
			writeHistogram(w, m.Name, m.Histogram)
		}
	}
}

// labelText returns labels in the form {a="x",b="y"}, or "" if there are none.
func labelText(names, values []string) string {
	if len(names) == 0 {
		return ""
	}
	pairs := make([]string, len(names))
	for i, name := range names {
		pairs[i] = name + `="` + labelEscaper.Replace(values[i]) + `"`
	}
	return "{" + strings.Join(pairs, ",") + "}"
}

// writeHistogram writes the series of a histogram. A Prometheus bucket also
// counts the values of all lower buckets, but a bucket of h does not.
func writeHistogram(w io.Writer, name string, h *memberlist.Histogram) {
	sum := uint64(0)
	for i, n := range h.Buckets[:len(h.Buckets)-1] { // without the last one, which has no upper bound
		sum += n
		fmt.Fprintf(w, "%s_bucket{le=\"%v\"} %d\n", name, h.Bound(i).Seconds(), sum)
	}
	fmt.Fprintf(w, "%[1]s_bucket{le=\"+Inf\"} %[2]d\n%[1]s_sum %[3]v\n%[1]s_count %[2]d\n", name, h.Count, h.Sum.Seconds())
}
