// Package promtest evaluates alerting rules and queries against recorded metrics.
// It runs promtool, which is a part of Prometheus.
package promtest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Interval is the time between two scrapes, and between two evaluations of the
// rules.
const Interval = 30 * time.Second

// Recording has the scrapes of the job "shop". The zero value is empty.
type Recording struct {
	rounds int
	series map[string]map[int]string // the values of each series, by round
}

// Add adds what /metrics of an instance has returned in the current round.
func (r *Recording) Add(instance, metrics string) {
	if r.series == nil {
		r.series = make(map[string]map[int]string)
	}
	for line := range strings.Lines(metrics) {
		if line[0] == '#' {
			continue
		}
		series, value, _ := strings.CutLast(line, " ")
		metric, labels, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
		name := fmt.Sprintf(`%s{job="shop",instance=%q,%s}`, metric, instance, labels)
		if r.series[name] == nil {
			r.series[name] = make(map[int]string)
		}
		r.series[name][r.rounds] = strings.TrimSpace(value)
	}
}

// EndRound ends a round of scrapes, which stands for one Interval.
func (r *Recording) EndRound() { r.rounds++ }

// Include adds the scrapes of another recording, as those of a namespace. Both
// begin at the same time.
func (r *Recording) Include(namespace string, other *Recording) {
	if r.series == nil {
		r.series = make(map[string]map[int]string)
	}
	for name, values := range other.series {
		r.series[strings.Replace(name, "{", fmt.Sprintf("{namespace=%q,", namespace), 1)] = values
	}
	r.rounds = max(r.rounds, other.rounds)
}

// Fired returns a query for the alerts that have fired at any time, and match
// labels such as `alertname="MemberlistProblem",code="disk_full"`.
func Fired(labels string) string {
	return `max_over_time(ALERTS{alertstate="firing",` + labels + `}[1d])`
}

type object = map[string]any

// Verify evaluates the rules in a file. It checks that in the last round, each
// query of some has a result other than NaN, and no query of none has any.
func (r *Recording) Verify(t testing.TB, rulesFile string, some, none []string) {
	t.Helper()
	var queries []object
	end := fmt.Sprint((r.rounds-1)*int(Interval.Seconds()), "s")
	for _, query := range some {
		queries = append(queries, object{"expr": "group((" + query + ") > -Inf)", "eval_time": end, "exp_samples": []object{{"labels": "{}", "value": 1}}})
	}
	for _, query := range none {
		queries = append(queries, object{"expr": query, "eval_time": end})
	}
	rulesFile, err := filepath.Abs(rulesFile)
	if err != nil {
		t.Fatal(err)
	}
	// See "Unit Testing for Rules" in the documentation of Prometheus. JSON is YAML.
	text, _ := json.Marshal(object{"rule_files": []string{rulesFile}, "evaluation_interval": Interval.String(),
		"tests": []object{{"interval": Interval.String(), "input_series": r.input(), "promql_expr_test": queries}}})
	file := filepath.Join(t.TempDir(), "test.json")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// input returns the series in the format of promtool.
func (r *Recording) input() (all []object) {
	for name, values := range r.series {
		text := make([]string, r.rounds)
		for i := range text {
			text[i] = cmp.Or(values[i], "stale") // as Prometheus marks a series that is gone
		}
		all = append(all, object{"series": name, "values": strings.Join(text, " ")})
	}
	return all
}
