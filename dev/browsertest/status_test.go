package browsertest

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/status"
)

// maliciousText would run a script if it was not escaped.
const maliciousText = "<img src=x onerror=alert(1)></script>\x1b[2J"

// suspicionMult makes a suspicion last for seconds, because the browser may take
// all processors for a while.
const suspicionMult = 30

// startWeb starts a cluster of the nodes web-1, web-2 and web-3 in real time,
// because the browser has no virtual time. The metadata of web-3 would run a
// script if the page did not escape it.
func startWeb(t testing.TB) []*memberlist.Memberlist {
	return startWith(t, "role=web zone=a", "role=web zone=b", maliciousText)
}

// startWith starts the nodes web-1, web-2 and so on, with metadata.
func startWith(t testing.TB, metas ...string) (nodes []*memberlist.Memberlist) {
	network := testbed.Network(t)
	for i, meta := range metas {
		conf := network.Config(fmt.Sprint("web-", i+1))
		conf.Meta, conf.SuspicionMult = []byte(meta), suspicionMult
		m, err := memberlist.Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Shutdown() })
		if nodes = append(nodes, m); i > 0 {
			if _, err := m.Join([]string{network.Addr("web-1")}); err != nil {
				t.Fatal(err)
			}
		}
	}
	return nodes
}

// serve returns the URL of a server that ends after the test.
func serve(t testing.TB, h http.Handler) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

// namesInTable is an expression for the names in a table.
const namesInTable = "[...document.querySelectorAll('#members tr')].map(r => r.cells[0].firstChild.textContent).join()"

// TestPageInBrowser uses the page of a node with a keyboard, and looks for a
// member that has failed.
func TestPageInBrowser(t *testing.T) {
	t.Parallel()
	nodes := startWeb(t)
	b := open(t, serve(t, status.Handler(nodes[0],
		status.Section{Name: "Ratios", Rows: func() any { return map[string]float64{"hits": math.NaN()} }},
		status.Section{Name: "Broken", Rows: func() any { panic("no rows today") }},
	))+"/")
	b.await("document.querySelectorAll('#members tr').length === 3")
	if got := b.eval("document.querySelector('#sections').innerText"); !strings.Contains(got, "NaN") || !strings.Contains(got, "no rows today") {
		t.Errorf("the sections show %q", got)
	}
	if got := b.eval("document.querySelectorAll('img').length + document.querySelector('#members tr:last-child td:last-child').textContent"); !strings.HasPrefix(got, `0"<img src=x onerror`) {
		t.Errorf("hostile metadata is not shown as text: %s", got)
	}
	b.await("document.querySelector('#backlog').textContent.startsWith('broadcasts to send: 0 · messages to handle: 0')")

	// The key / moves the focus to the filter.
	b.press("/")
	b.press("zone=b")
	if got := b.eval(namesInTable); got != "web-2" {
		t.Errorf("the filter zone=b shows %s", got)
	}
	// The Enter key opens the explanation of the selected member.
	b.eval("document.querySelector('#members tr').focus()")
	b.press(kb.Enter)
	b.await("document.querySelector('#d-text').textContent.includes('web-2 has been alive')")
	if b.eval("document.querySelector('dialog').open") != "true" {
		t.Error("the Enter key that opens the explanation closes it again")
	}
	if got := b.eval("document.querySelector('#d-facts').textContent"); !strings.HasSuffix(got, "rolewebzoneb") {
		t.Errorf("the details do not show all metadata: %s", got)
	}
	b.screenshot("details", 1180, 800, "dark")
	b.press(kb.Escape)
	b.await("!document.querySelector('dialog').open")

	b.askUntil("Yes: 3 members answered, and all see the same 3 members.")
	b.await("$('asked').textContent.endsWith(' s ago.') || !question") // a busy computer may cause a suspicion

	nodes[1].Shutdown()
	b.await("document.querySelector('#members .dot.dead')")
	b.await("$('comparison').textContent === 'The members have changed since you asked. Ask again.'")
	b.await("document.querySelector('#summary').textContent === '2 of 3 members are alive. web-2 has failed.'")
	b.await("document.querySelector('#problems').textContent.includes('web-2 failed. Probable cause: the process has ended.')")
	b.wantNoErrors()
}

// TestPageOfEndedNode opens the page of a node that leaves and then shuts down.
func TestPageOfEndedNode(t *testing.T) {
	t.Parallel()
	node := startWeb(t)[0]
	b := open(t, serve(t, status.Handler(node))+"/")
	if err := node.Leave(time.Minute); err != nil {
		t.Fatal(err)
	}
	b.await("document.querySelector('#summary').textContent === 'This node is not a member.'")
	node.Shutdown()
	b.eval("document.querySelector('#compare').click()")
	b.await("document.querySelector('#views').textContent === 'No other member has answered.No answer from web-2 and web-3.'")
	b.wantNoErrors()
}

// TestHeadlineFollowsTheAlert shows a member that was replaced without Leave.
func TestHeadlineFollowsTheAlert(t *testing.T) {
	t.Parallel()
	b := open(t, serve(t, status.Handler(startWeb(t)[0]))+"/")
	b.awaitText("#summary", "All 3 members are alive.")
	for minutes, want := range map[int]string{
		59: "dot dead: 3 of 4 members are alive. old has failed.",
		61: "dot alive: All 3 members are alive.",
	} {
		got := b.eval(fmt.Sprintf(`(() => {
			const old = {name: "old", state: "dead", since: new Date(Date.parse(data.time) - %d * 60e3).toISOString()};
			summary({...data, ready: true, health: 0, problems: [], counts: {alive: 3, dead: 1}, members: [old]});
			return $("summary").firstChild.className + ": " + $("summary").textContent;
		})()`, minutes))
		if got != want {
			t.Errorf("%d minutes after the failure, the headline is %q, want %q", minutes, got, want)
		}
	}
	b.wantNoErrors()
}

// TestPageBehindProxies opens the page at paths that a proxy or a router has
// changed, with and without a slash at the end.
func TestPageBehindProxies(t *testing.T) {
	t.Parallel()
	h := status.Handler(startWeb(t)[0])
	mux := http.NewServeMux()
	mux.Handle("/stripped", http.StripPrefix("/stripped", h))
	mux.Handle("/stripped/", http.StripPrefix("/stripped", h))
	mux.Handle("/exact", h)
	mux.Handle("/members/", h)
	mux.Handle("/login", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Query().Get("get") {
		case "":
			h.ServeHTTP(w, r)
		default:
			http.Error(w, "the session has expired", http.StatusForbidden)
		}
	}))
	mux.HandleFunc("/password", func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password == "secret" && r.FormValue("token") == "1" {
			h.ServeHTTP(w, r)
			return
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="members"`)
		w.WriteHeader(http.StatusUnauthorized)
	})
	url := serve(t, mux)
	b := open(t, url+"/stripped")
	for _, path := range []string{"/stripped", "/stripped/", "/exact"} {
		b.navigate(url + path)
		b.await("location.pathname === '" + path + "' && document.querySelectorAll('#members tr').length === 3")
	}
	b.wantNoErrors()
	b.navigate(strings.Replace(url, "//", "//user:secret@", 1) + "/password?token=1")
	b.awaitText("#summary", "All 3 members are alive.")
	b.press("/web")
	b.await("location.hash === '#filter=web'")
	b.navigate(url + "/members/healthy")
	b.await("document.body.innerText.startsWith('not found')")
	b.navigate(url + "/login")
	b.await("document.querySelector('#summary').textContent.includes('403 Forbidden. the session has expired')")
}

// The process hangs, so requests stay open. Later it continues.
func TestPageOfHangingNode(t *testing.T) {
	t.Parallel()
	var hanging sync.RWMutex
	h := status.Handler(startWeb(t)[0])
	b := open(t, serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hanging.RLock()
		defer hanging.RUnlock()
		h.ServeHTTP(w, r)
	})))
	b.awaitText("#summary", "alive")
	func() {
		hanging.Lock()
		defer hanging.Unlock()
		b.awaitText("#summary", "This node does not answer. The page shows the state of ")
		b.screenshot("stale", 1180, 600, "light")
	}()
	b.await("document.querySelector('#summary').textContent.includes('alive') && !document.querySelector('.stale')")
}

// A group shows exactly the members that it counts, however their metadata is
// written.
func TestGroupsAndFilters(t *testing.T) {
	t.Parallel()
	b := open(t, serve(t, status.Handler(startWith(t,
		"role=web, zone=a\r\n",
		"role=webhook zone=a and some text",
		"\ufeff{\n\t\"role\": \"web\", \"id\": 12345678901234567890, \"version\": 1.10, \"place\": {\"rack\": 7}}\n",
		`{"role": "Web"}`,
		`role="web !x=1"`,
		"subrole=web",
	)[0])))
	b.awaitText("#count", "6")
	b.eval("($('group').value = 'role', $('group').onchange())")
	groups := b.eval("[...$('map').querySelectorAll('button')].map(g => (g.click(), g.textContent + ' ' + " + namesInTable + ")).sort().join('; ')")
	if want := "Web: 1 alive web-4; web !x=1: 1 alive web-5; web: 2 alive web-1,web-3; webhook: 1 alive web-2; without role: 1 alive web-6"; groups != want {
		t.Errorf("the groups are %s", groups)
	}
	for filter, want := range map[string]string{
		"role=web, zone=a": "web-1", "zone:a": "web-1,web-2", "ROLE=WEBHOOK": "web-2", "role=we": "", "zone=": "web-1,web-2",
		"hook": "web-2", "ole=web": "", "version=1.10 place.rack=7": "web-3", "version=1.1": "", "role=web !zone": "web-3",
	} {
		if got := b.eval(fmt.Sprintf("($('filter').value = %q, $('filter').oninput(), %s)", filter, namesInTable)); got != want {
			t.Errorf("the filter %q shows %q, want %q", filter, got, want)
		}
	}
	for name, want := range map[string]string{"web-2": "and some text", "web-3": "id12345678901234567890version1.10place.rack7"} {
		b.eval("details('" + name + "')")
		b.awaitText("#d-facts", want)
	}
	b.wantNoErrors()
}

// The shards of two members that fail move to the third one. The page still knows
// their zone and their tags.
func TestPageOfCluster(t *testing.T) {
	t.Parallel()
	network := testbed.Network(t)
	var nodes []*cluster.Node
	for i, zone := range []string{"east", "west", "west"} {
		conf := network.Config(fmt.Sprint("web-", i+1))
		conf.SuspicionMult, conf.GossipToTheDeadTime = suspicionMult, time.Second
		conf.Zone = zone
		node := cluster.New(conf, cluster.Options{
			Seeds: discover.Static(network.Addr("web-1")), Tags: map[string]string{"version": fmt.Sprint(min(i, 1))},
		})
		t.Cleanup(func() { node.Close() })
		if err := node.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		go cluster.OpenShards(node, "cron", 1, cluster.WithSplitBrain()).Run(t.Context(), func(ctx context.Context, _ cluster.Shard) { <-ctx.Done() })
		go cluster.OpenShards(node, "jobs", 64, cluster.WithSplitBrain()).Run(t.Context(), func(ctx context.Context, _ cluster.Shard) { <-ctx.Done() })
		nodes = append(nodes, node)
	}
	b := open(t, serve(t, status.Handler(nodes[0].Memberlist())))
	b.awaitText("#shards", "64 on 3 members")
	b.await("[...$('members').children].every(row => /serving.*(east|west).*version=/.test(row.textContent))")
	b.await("$('described').textContent === 'Tags'")
	b.screenshot("cluster", 1180, 900, "light")
	nodes[1].Memberlist().Shutdown()
	nodes[2].Memberlist().Shutdown()
	b.awaitText("#shards", "64 on 1 member · 64 running here")
	b.awaitText("#shards", "to web-1")
	b.awaitText("#shards", "singleton on web-1 · running here")
	b.awaitText("#store", "0 B of tombstones · limit 64.0 MiB · deletes are remembered for 24 h")
	b.awaitText("#problems", "All members with zone=west and version=1 are affected.")
	b.wantNoErrors()
}

func TestFilterSyntax(t *testing.T) {
	t.Parallel()
	b := open(t, serve(t, status.Handler(startWith(t, "")[0])))
	b.awaitText("#count", "1")
	const members = `[
		{name: "a", state: "alive", meta: "role=web 3d=yes", zone: "eu"},
		{name: "b", state: "alive", meta: "Role=db", tags: {"3d": "yes2", owner: "blue"}},
		{name: "c", state: "dead", meta: "10.0.0.1:80"},
	].map(m => (addTags(m), m))`
	for filter, want := range map[string]string{
		"ROLE=": "a,b", "!ROLE": "c", "role=": "a", "!role": "b,c", // as the group "without role" counts them
		"3d=yes": "a", "3d=": "a,b", "10.0.0.1:80": "c", "10.0.0.1=": "",
		"one": "", "eu": "a", "own": "b", "dead": "c",
	} {
		if got := b.eval(fmt.Sprintf("(all => all.filter(matcher(%q, all)).map(m => m.name).join())(%s)", filter, members)); got != want {
			t.Errorf("the filter %q selects %q, want %q", filter, got, want)
		}
	}
	b.wantNoErrors()
}

// A whole name or IP address selects one member, although it is a part of others.
func TestFilterSinglesOutMember(t *testing.T) {
	t.Parallel()
	b := open(t, "about:blank")
	openInvented(t, b, status.Handler(startWith(t, "")[0]), 16)
	for filter, want := range map[string]string{
		"web-1": "web-1", "WEB-1 ": "web-1", "10.0.0.1": "web-1", "web-1 zone=b": "", "eb-1 zone=b": "web-11,web-14",
	} {
		if got := b.eval(fmt.Sprintf("($('filter').value = %q, $('filter').oninput(), %s)", filter, namesInTable)); got != want {
			t.Errorf("the filter %q shows %q, want %q", filter, got, want)
		}
	}
	b.wantNoErrors()
}

// A word of the filter finds the zone of a member, even if its metadata has a pair
// with that name.
func TestFilterFindsHiddenZone(t *testing.T) {
	t.Parallel()
	conf := testbed.Network(t).Config("web-1")
	conf.Zone, conf.Meta = "eu-west", []byte("zone=a")
	m, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Shutdown() })
	b := open(t, serve(t, status.Handler(m)))
	b.awaitText("#count", "1")
	for filter, want := range map[string]string{"eu-west": "web-1", "zone=a": "web-1", "eu-east": ""} {
		if got := b.eval(fmt.Sprintf("($('filter').value = %q, $('filter').oninput(), %s)", filter, namesInTable)); got != want {
			t.Errorf("the filter %q shows %q, want %q", filter, got, want)
		}
	}
	b.wantNoErrors()
}

// A user scrolls in the tables, and selects text to copy it. Both must survive
// the next updates of the page.
func TestUpdatesKeepSelection(t *testing.T) {
	t.Parallel()
	sessions := map[string]int{}
	for i := range 100 {
		sessions[fmt.Sprintf("user-%03d", i)] = i * 7 % 100
	}
	updates := 1000 // above all other values in the column
	rows := func() any { updates++; sessions["updates"] = updates; return sessions }
	b := open(t, serve(t, status.Handler(startWeb(t)[0], status.Section{Name: "Sessions", Rows: rows}))+"/")
	b.await("document.querySelectorAll('#sections tbody tr').length === 101")
	for _, selected := range []string{"#sections tbody td", "#members td", "#history li span:last-child", "#address"} {
		b.eval("document.querySelector('#sections .scroll').scrollTop = 300")
		text := b.eval("getSelection().selectAllChildren(document.querySelector('" + selected + "')), getSelection().toString()")
		b.eval("update()")
		if got := b.eval("getSelection().toString()"); got != text || text == "" {
			t.Errorf("%s: %q was selected, and now %q", selected, text, got)
		}
		if top := b.eval("document.querySelector('#sections .scroll').scrollTop"); top != "300" {
			t.Errorf("the table jumps from 300 to %s", top)
		}
	}
	// Nothing happens after a click on these rows, so they must not look like links.
	if got := b.eval("getComputedStyle(document.querySelector('#sections tbody tr')).cursor"); got == "pointer" {
		t.Error("the rows of a section look clickable")
	}
	// A click on the head of a column sorts by its numbers.
	b.eval("document.querySelectorAll('#sections th button')[1].click()")
	column := b.eval("[...document.querySelectorAll('#sections tbody tr')].slice(0, 12).map(r => r.cells[1].textContent).join()")
	if !strings.HasPrefix(column, "0,1,2") || !strings.Contains(column, "8,9,10") {
		t.Errorf("the sorted column begins with %s", column)
	}
	b.wantNoErrors()
}

// TestPageOfLargeCluster shows invented clusters. In the largest one, the table
// has only some rows until it is scrolled.
func TestPageOfLargeCluster(t *testing.T) {
	t.Parallel()
	h := status.Handler(startWeb(t)[0])
	b := open(t, "about:blank")
	openInvented(t, b, h, 60)
	b.awaitText("#summary", "56 of 60 members are alive. 4 members have failed. web-8 is unhealthy.")
	if got := b.eval("document.querySelector('#problems').textContent"); !strings.Contains(got, "All members with rack=r3 are affected. They share zone=a") {
		t.Errorf("the page does not say what the failed members have in common: %s", got)
	}
	// The name of a member is very long. The other columns must remain visible.
	if got := b.eval("(() => { const t = document.querySelector('#table'); return t.scrollWidth - t.clientWidth })()"); got != "0" {
		t.Errorf("the table is %s pixels too wide", got)
	}
	if got := b.eval("[...document.querySelectorAll('#map .link')].map(e => e.textContent).join()"); got != "a: 16 of 20 alive,b: 20 alive,c: 20 alive" {
		t.Errorf("the groups are %s", got)
	}
	b.eval("document.querySelector('#map .link').click()")
	if got := b.eval("document.querySelector('#count').textContent"); got != "20 of 60" {
		t.Errorf("a click on the group shows %s", got)
	}
	if got := b.eval("document.querySelector('#history').textContent"); !regexp.MustCompile(`[A-Z][a-z]{2} \d+ \d\d:\d\d`).MatchString(got) {
		t.Errorf("an old event has no date: %s", got)
	}
	if got := b.eval("document.querySelector('#stats .axis').textContent"); got != "1 h agomax 60now" {
		t.Errorf("the scale of the first plot is %q", got)
	}
	if got := b.eval("document.querySelector('#sections').innerText"); !strings.Contains(got, "Dropped since the start") || !strings.Contains(got, "send queue full\t7") {
		t.Errorf("the page does not say what was dropped: %q", got)
	}
	b.eval("document.querySelector('#compare').click()")
	b.await("document.querySelector('#views').innerText === 'No.\\nweb-1 and web-3 see 60 members.\\nweb-7 sees 58 members, but not web-2 and web-4.\\nNo answer from web-5.'")
	b.eval("document.querySelector('#members tr').click()")
	b.await("document.querySelector('#d-facts a').href.match(/^http:..10.0.0.[0-9]+:8080.members.$/)")
	openInvented(t, b, h, 2000)
	b.eval("(() => { const t = document.querySelector('#table'); t.scrollTop = t.scrollHeight })()")
	b.await("document.querySelectorAll('#members tr').length > 100")
	b.wantNoErrors()
	if screenshots == "" {
		return
	}
	openInvented(t, b, h, 45)
	b.screenshot("status", 1180, 1200, "light") // docs/img/status.png
	for _, size := range []int{5, 2000} {
		openInvented(t, b, h, size)
		for _, scheme := range []string{"light", "dark"} {
			b.screenshot(fmt.Sprintf("%d-wide-%s", size, scheme), 1300, 1400, scheme)
			b.screenshot(fmt.Sprintf("%d-narrow-%s", size, scheme), 380, 1800, scheme)
		}
	}
}

// BenchmarkPage measures how long the page takes to show 2,000 members.
func BenchmarkPage(b *testing.B) {
	tab := open(b, "about:blank")
	openInvented(b, tab, status.Handler(startWeb(b)[0]), 2000)
	for b.Loop() {
		tab.eval("document.querySelector('#map').replaceChildren(), document.querySelector('#members').replaceChildren(), render(), document.body.offsetHeight")
	}
}

// inventShards distributes 256 shards evenly among the members that serve.
func inventShards(members []map[string]any, movedAt string) map[string]any {
	var serving []string
	for _, m := range members[:min(len(members), 12)] {
		if m["status"] == "serving" {
			serving = append(serving, m["name"].(string))
		}
	}
	owners, random := make(map[string][]int), rand.New(rand.NewPCG(1, 2))
	for i, shard := range random.Perm(256) {
		name := serving[i%len(serving)]
		owners[name] = append(owners[name], shard)
	}
	for _, shards := range owners {
		slices.Sort(shards)
	}
	return map[string]any{"name": "jobs", "count": 256, "owners": owners, "running": len(owners["web-1"]), "moves": []map[string]any{
		{"time": movedAt, "from": "web-10", "to": "web-2", "shards": 3}, {"time": movedAt, "from": "web-10", "to": "web-5", "shards": 2},
	}}
}

// openInvented opens the page of an invented cluster with size members. h is
// the handler of a running node. It supplies the data that openInvented does
// not invent.
func openInvented(t testing.TB, b *tab, h http.Handler, size int) {
	var data map[string]any
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", "/json", nil))
	if err := json.Unmarshal(w.Body.Bytes(), &data); err != nil {
		t.Fatal(err)
	}
	now, random := time.Now(), rand.New(rand.NewPCG(1, uint64(size)))
	ago := func(d time.Duration) string { return now.Add(-d).Format(time.RFC3339) }
	members, counts := make([]map[string]any, size), map[string]int{}
	var history []map[string]any
	for i := range members {
		// By default a member is alive; since is the time in this state, and
		// rtt is in microseconds. In larger clusters a rack has failed.
		name, state, since, rtt, rack, cause := fmt.Sprintf("web-%d", i+1), "alive", 3*time.Hour+time.Duration(i)*time.Minute, 180+random.IntN(500), i/3%5, ""
		if i == 11 && size == 60 {
			name = "ip-10-0-0-12.eu-central-1.compute.internal." + strings.Repeat("x", 80)
		}
		switch {
		case size > 5 && i%3 == 0 && rack == 3 && i < 1000:
			state, since, rtt, cause = "dead", time.Duration(20+i%9)*time.Second, 0, "the host is down, or cut off from the network"
			history = append(history, map[string]any{"time": ago(since), "member": name, "text": "failed, as reported by web-3 (suspected for 4 s)"},
				map[string]any{"time": ago(since + 4*time.Second), "member": name, "text": "was suspected by web-3"})
		case size > 400 && i%400 == 30:
			state, since, cause = "suspect", 2*time.Second, "the process is paused or hangs"
		}
		counts[state]++
		members[i] = map[string]any{"name": name, "addr": fmt.Sprintf("10.0.%d.%d:7946", i/250, i%250+1), "state": state, "since": ago(since),
			"rtt": rtt, "meta": fmt.Sprintf("role=web version=1.%d rack=r%d%c", 8+i%7/6, rack, "abc"[i%3]), "cause": cause, "self": i == 0,
			"zone": "abc"[i%3:][:1], "distance": rtt * 9 / 10, "status": "serving"}
		if state == "dead" {
			members[i]["code"], members[i]["status"] = "host_down", nil
		} else if i == 7 {
			members[i]["status"], members[i]["check"] = "unhealthy", "dial tcp 10.0.3.2:5432: connection refused"
		}
		if i%3 == 0 && rack == 3 {
			members[i]["meta"] = fmt.Sprintf("role=web version=1.%d rack=r3", 8+i%7/6)
		}
	}
	var series [3][]float64 // for the plots: members, RTT and packets
	for i := range 360 {
		wave := 1 + 0.1*math.Sin(float64(i)/40) + 0.1*random.Float64()
		present := float64(size)
		if i > 340 { // some members have failed
			present -= float64(counts["dead"])
		}
		series[0], series[1], series[2] = append(series[0], present), append(series[1], math.Round(300*wave)), append(series[2], 4*wave)
	}
	data["node"], data["address"], data["time"], data["start"] = "web-1", "10.0.0.1:7946", now, ago(5*time.Hour)
	data["members"], data["counts"], data["rtt"], data["dropped"], data["health"], data["ready"] = members, counts, 310, 0, 0, true
	data["problems"], data["shards"] = []any{}, []any{inventShards(members, ago(20*time.Second))}
	data["history"] = append(history, map[string]any{"time": ago(3 * time.Hour), "member": "web-3", "text": "joined (at 10.0.0.3:7946)"},
		map[string]any{"time": ago(50 * time.Hour), "member": "web-2", "text": "joined (at 10.0.0.2:7946)"})
	data["samples"] = map[string]any{"members": series[0], "rtt": series[1], "packets": series[2], "drops": make([]int, 360)}
	data["stats"], data["page"] = map[string]any{}, "http://HOST:8080/members/"
	if size == 60 {
		data["stats"] = map[string]any{"Dropped": map[string]int{"packet: send queue full": 7}}
	}
	text, _ := json.Marshal(data)
	b.navigate(serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Query().Get("get") {
		case "json":
			_, _ = w.Write(text)
		case "compare":
			fmt.Fprint(w, `{"groups": [{"members": ["web-1", "web-3"], "alive": 60}, {"members": ["web-7"], "alive": 58, "missing": ["web-2", "web-4"]}], "silent": ["web-5"]}`)
		default:
			h.ServeHTTP(w, r)
		}
	})) + "/")
	b.await(fmt.Sprintf("document.querySelector('#count')?.textContent === '%d'", size))
}
