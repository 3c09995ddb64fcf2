package alerts

// This file tests that an alert lasts as long as its problem.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/promtest"
)

// ever returns a query for what has held in any round.
func ever(query string) string { return "max_over_time((" + query + ")[2h:30s])" }

const firing = `ALERTS{alertstate="firing",alertname="MemberlistProblem"}`

// unreported finds the problems that have lasted for 2 minutes without an alert
// of their severity. Each recording of real nodes is checked for them.
var unreported = ever(`memberlist_problems{severity!="info"} and ignoring (severity) ` +
	`count_over_time((group without (severity) (memberlist_problems{severity!="info"}))[149s:30s]) == 5 ` +
	`unless on (instance, code, severity) ` + firing)

// A course has a character for each scrape, of which there are two in a minute.
// In problem, it is the first letter of the severity. In alert, it is ! if the
// alert must fire, and ? if it may. A dot stands for nothing.
type course struct{ problem, alert string }

// The courses that the problems of a node take.
var (
	// until its cause is removed
	lasting = course{
		"wwwwwwwwwwww..........",
		"....!!!!!!!!?????.....",
	}
	failedScrape = course{
		"wwwwww.wwwww",
		"....!!!!!!!!",
	}
	// five minutes after a refused message
	refusal = course{
		"wwwwwwwwww..........",
		"....!!!!!!?????.....",
	}
	// a minute after a refused call
	burst = course{
		"ww..........",
		"............",
	}
	bursts = course{
		"ww..ww..ww..ww..ww.........................",
		"........!!!!!!!!!!!!!!!!!!!!!!!!!!!!!??....",
	}
	rareBursts = course{
		strings.Repeat("ww..................", 5),
		strings.Repeat(".", 40) + strings.Repeat("!", 60),
	}
	// a moment in each of three deploys
	deploys = course{
		"w.........w.........w.........",
		"..............................",
	}
	// until the node has met a member
	start = course{
		"wwiiiiiiiiii....",
		"................",
	}
	onlyInfo = course{
		"iiiiiiiiiiii",
		"............",
	}
	turnsCritical = course{
		"wwwwwwwwccccccccwwwwwwww........",
		"....!!!!!!!!!!!!!!!!!!!!?????...",
	}
	turnsCriticalSoon = course{
		"wwcccccc",
		"....!!!!",
	}
)

// The rule treats all codes alike, so one code takes all courses.
var courses = []course{
	lasting, failedScrape, refusal, burst, bursts, rareBursts, deploys, start, onlyInfo, turnsCritical, turnsCriticalSoon,
}

// play records a course as that of an instance. The series must_fire and
// may_fire say what is expected.
func (c course) play(instance, code string) *promtest.Recording {
	severities := map[byte]string{'i': "info", 'w': "warning", 'c': "critical"}
	r := new(promtest.Recording)
	for i := range c.problem {
		if severity := severities[c.problem[i]]; severity != "" {
			r.Add(instance, fmt.Sprintf("memberlist_problems{code=%q,severity=%q} 1", code, severity))
		}
		if c.alert[i] == '!' {
			r.Add(instance, "must_fire 1")
		}
		if c.alert[i] != '.' {
			r.Add(instance, "may_fire 1")
		}
		r.EndRound()
	}
	r.Add(instance, "ended 1")
	r.EndRound()
	return r
}

func TestCourseOfEachCode(t *testing.T) {
	t.Parallel()
	longtest.RequireProgram(t, "promtool")
	var rows [][]string
	for _, page := range []string{"docs/troubleshooting.md", "docs/cluster/monitoring.md"} {
		manual, err := os.ReadFile("../../" + page)
		found := regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (info|warning|critical) ").FindAllStringSubmatch(string(manual), -1)
		if len(found) == 0 {
			t.Fatalf("%s lists no codes: %v", page, err)
		}
		rows = append(rows, found...)
	}
	var all promtest.Recording
	for _, c := range courses {
		all.Include("courses", c.play(c.problem, rows[0][1]))
	}
	for _, row := range rows {
		all.Include(row[1], lasting.play(lasting.problem, row[1]))
	}
	const same = " on (namespace, instance) "
	all.Verify(t, rulesFile, []string{promtest.Fired("")}, []string{
		ever("must_fire unless" + same + firing),
		ever(firing + " unless" + same + "may_fire unless" + same + "max_over_time(ended[2h])"),
		unreported,
	})
}

// staysOn returns a query for the rounds in which no alert with the labels fires,
// although one has fired before and the condition holds.
func staysOn(labels, condition string) string {
	return ever(fmt.Sprintf(`group(%s) and group(%s) unless group(ALERTS{alertstate="firing",%s})`, condition, promtest.Fired(labels), labels))
}

// An absent member makes the store fill up. The alert is critical as soon as
// writes fail, and ends after the member's removal.
func TestAlertLastsWhileStoreFills(t *testing.T) {
	t.Parallel()
	const maxBytes, code = 32 << 10, `code="store_full"`
	record(t, func(j *job) {
		node := j.startNode("a", cluster.Options{MaxBytes: maxBytes})
		j.check(j.startNode("b", cluster.Options{Dir: j.t.TempDir()}).Close())
		delete(j.lists, "b")
		jobs := cluster.OpenMap[int](node, "jobs")
		for i := range 14 {
			for k := range 20 {
				if key := fmt.Sprint(i, k); jobs.Put(key, 1) == nil {
					j.check(jobs.Delete(key))
				}
			}
			j.run(time.Minute)
		}
		j.check(node.Memberlist().ForceRemove("b"))
		j.run(6 * time.Minute)
	}).verify(
		[]string{promtest.Fired(code + `,severity="warning"`), promtest.Fired(code + `,severity="critical"`)},
		[]string{staysOn(code, "memberlist_problems{"+code+"}"), "ALERTS"},
	)
}

// Each problem lasts for a minute. One time fires no alert. If it keeps
// returning, the alert fires, and stays on in between.
func TestReturningProblem(t *testing.T) {
	for code, prepare := range map[string]func(*job) (once func()){
		"undecodable": func(j *job) func() {
			j.check(cluster.OpenMap[string](j.startNode("a", cluster.Options{}), "prices").Put("tea", "cheap"))
			prices := cluster.OpenMap[int](j.startNode("b", cluster.Options{}), "prices")
			j.run(time.Minute)
			return func() { prices.Get("tea"); j.run(time.Minute) }
		},
		"check_failing": func(j *job) func() {
			var isDown atomic.Bool
			j.startNode("a", cluster.Options{})
			j.startNode("b", cluster.Options{Check: func(context.Context) error {
				if isDown.Load() {
					return errors.New("no database")
				}
				return nil
			}})
			return func() { isDown.Store(true); j.run(time.Minute); isDown.Store(false) }
		},
	} {
		t.Run(code, func(t *testing.T) {
			t.Parallel()
			repeat := func(times int) *job {
				return record(t, func(j *job) {
					once := prepare(j)
					for range times {
						once()
						j.run(3 * time.Minute)
					}
				})
			}
			labels := fmt.Sprintf("code=%q", code)
			repeat(1).verify([]string{ever("memberlist_problems{" + labels + "}")}, []string{promtest.Fired("")})
			repeat(6).verify([]string{promtest.Fired(labels)}, []string{staysOn(labels, "memberlist_ready")})
		})
	}
}

// A member hangs, and is killed later.
func TestAlertLastsWhileCauseChanges(t *testing.T) {
	t.Parallel()
	const failed = `alertname="MemberlistMemberFailed"`
	var r promtest.Recording
	longtest.RequireProgram(t, "promtool")
	for _, cause := range []string{"unknown", "process_paused", "process_ended"} {
		for range 6 {
			r.Add("a", fmt.Sprintf("memberlist_recent_failures{cause=%q} 1", cause))
			r.EndRound()
		}
	}
	r.EndRound()
	r.Verify(t, rulesFile,
		[]string{promtest.Fired(failed + `,cause="process_ended"`)},
		[]string{staysOn(failed, "memberlist_recent_failures"), "ALERTS"})
}

// A member hangs for a minute, again and again.
func TestReturningFailure(t *testing.T) {
	t.Parallel()
	const flaps = `alertname="MemberlistMemberFlaps"`
	record(t, func(j *job) {
		j.startAll()
		list := j.lists["f"]
		for range 6 {
			j.Pause("f")
			delete(j.lists, "f")
			j.run(time.Minute)
			j.Resume("f")
			j.lists["f"] = list
			j.run(2 * time.Minute)
		}
	}).verify([]string{promtest.Fired(flaps)}, []string{staysOn(flaps, "memberlist_ready")})
}

// Three deploys in a row restart members with data directories and a quorum.
func TestQuietInRepeatedDeploys(t *testing.T) {
	t.Parallel()
	record(t, func(j *job) {
		nodes, dir := make(map[string]*cluster.Node), j.t.TempDir()
		start := func(name string) {
			nodes[name] = j.startNode(name, cluster.Options{Dir: filepath.Join(dir, name)})
			shards := cluster.OpenShards(nodes[name], "jobs", 8, cluster.WithQuorum(names[:3], 10*time.Second))
			go shards.Run(j.t.Context(), untilMoved)
			j.scrape(name) // at the worst moment
			j.run(promtest.Interval)
		}
		for _, name := range names[:3] {
			start(name)
		}
		for range 3 {
			j.run(2 * time.Minute)
			for _, name := range names[:3] {
				j.check(errors.Join(nodes[name].Drain(j.t.Context()), nodes[name].Close()))
				delete(j.lists, name)
				j.run(promtest.Interval)
				start(name)
			}
		}
		j.run(3 * time.Minute)
	}).verify([]string{`sum(memberlist_shards{state="running"}) == 8`}, []string{promtest.Fired("")})
}
