package browsertest

// The demo's own tests check its data in virtual time. These check its page.

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// demoProgram is the path of examples/cluster.
type demoProgram string

// start runs the demo with a number of nodes, and returns the URL of its page.
func (p demoProgram) start(t *testing.T, size int) string {
	demo := proctest.Start(t, "demo", exec.Command(string(p), "-n", strconv.Itoa(size), "-for", "10m", "-http", "127.0.0.1:0"))
	return demo.Expect(`(http://[0-9.:]+[0-9]).*\n`)[1]
}

func TestDemo(t *testing.T) {
	t.Parallel()
	program := demoProgram(filepath.Join(proctest.Build(t, "../..", "./examples/cluster"), "cluster"))
	for name, test := range map[string]func(*testing.T, *tab, demoProgram){
		"tour": tour, "crowd on a phone": crowdOnPhone, "bad connection": badConnection, "all nodes end": allNodesEnd,
		"layout on a phone": layoutOnPhone,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, open(t, "about:blank"), program)
		})
	}
}

// node returns the selector of a node in the picture.
func node(number int) string { return fmt.Sprintf("#nodes g:nth-child(%d)", number) }

// awaitRest waits until the nodes and shards have reached their places.
func (b *tab) awaitRest() {
	b.t.Helper()
	b.await("!document.getAnimations().some(a => a instanceof CSSTransition)")
}

// tour causes each kind of failure. Whether a time is measured depends on the
// agreement before it.
func tour(t *testing.T, b *tab, program demoProgram) {
	b.navigate(program.start(t, 4))
	fail := func(number int, button, action string) {
		t.Helper()
		b.awaitText("#summary", "All running nodes agree.")
		b.click(node(number))
		b.click(button)
		b.awaitText(fmt.Sprintf("#times [data-action=%q]", action), " s")
	}
	b.awaitText("#stage", "Click a node to select it.")
	b.click("#add")
	b.awaitCount("#nodes .alive", 5)
	b.awaitCount("#shards .once", 16)
	b.await("document.querySelector('#packets .ping')")
	b.click("#colors .blue")
	b.awaitCount("#nodes .blue", 5)

	fail(4, "#pause", "was paused")
	b.awaitText("#nodes .dead", "process paused")
	b.click("#continue")
	b.awaitCount("#nodes .alive", 5)

	fail(3, "#kill", "was killed")
	b.awaitText("#nodes .dead", "process ended")
	b.awaitCount("#shards .once:not([data-node=node3])", 16)
	b.click("#restart")
	b.awaitCount("#nodes .alive.blue", 5)
	b.await("document.querySelector('#shards [data-node=node3]')")

	fail(2, "#unplug", "lost its cable")
	b.await("document.querySelector('#shards .twice')")
	b.awaitText("#hint", "A node without a cable")
	b.awaitRest()
	b.screenshot("demo", 1180, 800, "light")

	// The node starts alone, so its color is only a default.
	b.click("#kill")
	b.click("#restart")
	b.click("#colors .yellow")
	b.awaitCount("#nodes .yellow", 1)
	b.click("#heal")
	b.awaitCount("#nodes .alive.blue", 5)
	b.awaitText("#hint", "node2's yellow loses to the older blue: node2 had started alone")
	b.screenshot("demo-phone", 375, 740, "dark")
	if text := b.eval("$('events').textContent"); strings.Contains(text, "partition") {
		t.Errorf("a pulled cable is called a partition: %s", text)
	}
	b.wantNoErrors()
}

// crowdOnPhone partitions 16 nodes in a window of 375 pixels, and heals them.
func crowdOnPhone(t *testing.T, b *tab, program demoProgram) {
	b.check(chromedp.Run(b.ctx, chromedp.EmulateViewport(375, 740)))
	b.navigate(program.start(t, 16))
	b.awaitText("#summary", "All running nodes agree.")
	if screenshots != "" {
		b.awaitCount("#shards .once", 16)
	}
	b.click("#partition")
	b.awaitCount("#borders line", 2)
	b.awaitText("#hint", "The network is partitioned.")
	b.click("#colors .blue")
	b.awaitCount("#nodes g:nth-child(n+9).dead", 8)
	b.awaitCount("#nodes g:nth-child(-n+8).alive.blue", 8)
	b.click(node(12))
	b.awaitText("#selected", "node12 is cut off")
	b.click("#colors .green")
	b.awaitCount("#nodes .green", 8)
	b.screenshot("demo-crowd", 1180, 800, "dark")
	b.screenshot("demo-crowd-phone", 375, 740, "light")

	// Each picture after the heal is checked, however short it is shown.
	b.eval(`(window.faults = new Set(), new MutationObserver(() => {
		const count = selector => document.querySelectorAll(selector).length;
		if (!count("#borders line") && count("#nodes .alive") < 16) faults.add("a healthy node looks failed");
		if ($("summary").textContent.startsWith("All") && count("#nodes .green") < 16) faults.add("all agree beside two colors");
	}).observe(document.body, {subtree: true, childList: true, attributeFilter: ["class"]}))`)
	b.click("#heal")
	b.awaitText("#summary", "All running nodes agree.")
	b.awaitText("#hint", "node1's blue loses to node12's green, because the later write wins.")
	if got := b.eval("[...faults]"); got != "" {
		t.Error(got)
	}
	b.wantNoErrors()
}

// layoutFaults is a script that lists what is hard to see on a phone. Captions may
// be rotated, so it compares a grid of points of each part with the others' boxes.
const layoutFaults = `(() => {
	const all = selector => [...document.querySelectorAll(selector)].filter(e => e.textContent || !e.matches("text"));
	const isOutside = ({left, right, top, bottom}) => left < 0 || right > innerWidth || top < 0 || bottom > innerHeight;
	const steps = [0.1, 0.3, 0.5, 0.7, 0.9];
	const parts = all(".caption, .disc, #shards rect").map(e => {
		const {x, y, width, height} = e.getBBox(), toScreen = DOMMatrix.fromMatrix(e.getScreenCTM()), fromScreen = toScreen.inverse();
		const points = steps.flatMap(i => steps.map(j => toScreen.transformPoint({x: x + i * width, y: y + j * height})));
		return {e, points, outline: e.getBoundingClientRect(), has: point => {
			const p = fromScreen.transformPoint(point);
			return p.x > x && p.x < x + width && p.y > y && p.y < y + height;
		}};
	});
	const areNear = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
	const isCovered = a => parts.some(b => b !== a && areNear(a.outline, b.outline) && b.points.some(a.has));
	const size = e => parseFloat(getComputedStyle(e).fontSize) * Math.hypot(e.getScreenCTM().a, e.getScreenCTM().b);
	return Object.entries({
		"outside": all("#summary, #hint, button, .disc, .caption").filter(e => isOutside(e.getBoundingClientRect())),
		"too small": all("#nodes text").filter(e => size(e) < 11),
		"hard to hit": all(".disc").filter(e => e.getBoundingClientRect().width < 24),
		"covered": parts.filter(part => part.e.matches(".caption") && isCovered(part)).map(part => part.e),
	}).flatMap(([fault, list]) => list.map(e => fault + ": " + e.outerHTML)).join("\n");
})()`

// layoutOnPhone draws the most crowded picture of each size: all nodes have the
// longest caption. It replaces the page's data for that.
func layoutOnPhone(t *testing.T, b *tab, program demoProgram) {
	b.check(chromedp.Run(b.ctx, chromedp.EmulateViewport(375, 740)))
	b.check(chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-reduced-motion", Value: "reduce"}}, // nodes are in their places at once
	}))
	b.navigate(program.start(t, 1))
	b.click("#unplug")
	b.awaitText("#hint.error", "no other node would notice")
	b.eval("new Promise(done => { poll = () => new Promise(() => done()); })") // the next poll never returns
	draw := func(size int, fields string) {
		b.eval(fmt.Sprintf(`(cluster.nodes = Array.from({length: %d}, (_, i) => ({...cluster.nodes[0], name: "node" + (i + 1), %s})),
			cluster.shards = cluster.shards.map((_, i) => i %% 2 ? null : cluster.nodes.filter(n => n.status === "running").map(n => n.name)),
			$("nodes").replaceChildren(), show())`, size, fields))
	}
	for _, size := range []int{4, 5, 6, 7, 8, 16} {
		for _, opinion := range []string{"suspect", "dead"} {
			draw(size, fmt.Sprintf("opinion: %q, cause: 'process_paused'", opinion))
			if got := b.eval(layoutFaults); got != "" {
				t.Errorf("%d nodes:\n%s", size, got)
			}
		}
	}

	draw(8, "status: ['killed', 'paused', 'running'][i % 3], opinion: ['dead', 'suspect', 'alive'][i % 3]")
	marks := `[...document.querySelectorAll("#nodes .mark")].slice(0, 3).map(e => e.getBBox().width ? e.href.baseVal : "none")`
	if got := b.eval(marks); got != "#mark-killed,#mark-paused,none" {
		t.Errorf("a killed, a paused and a running node have the marks %s", got)
	}
	for _, word := range []string{"alive", "suspect", "dead", "left", "killed", "paused", "no cable", "partition", "selected", "shared color"} {
		b.awaitText("#legend", word)
	}

	const isOnScreen = `["summary", "hint"].every(id => { const {x, y} = $(id).getBoundingClientRect(); return document.elementFromPoint(x + 5, y + 5) === $(id); })`
	if b.eval("(scrollTo(0, document.body.scrollHeight), scrollY > 200 && "+isOnScreen+")") != "true" {
		t.Error("at the end of the page, the verdict or the error is not on the screen")
	}
	b.eval("scrollTo(0, 0)")
	b.screenshot("demo-marks", 375, 740, "light")
}

// badConnection uses the demo through a proxy that fails, and later leads to a new
// run of the program.
func badConnection(t *testing.T, b *tab, program demoProgram) {
	var backend atomic.Pointer[http.Handler]
	var commands atomic.Int32
	use := func(h http.Handler) { backend.Store(&h) }
	demo := proxyTo(t, program.start(t, 3), "/demo")
	use(demo)
	b.navigate(serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			commands.Add(1)
		}
		(*backend.Load()).ServeHTTP(w, r)
	})) + "/demo/")

	// The second half of a double click comes before the page is updated, or after it.
	b.click(node(3))
	const places = "[...document.querySelectorAll('#commands button')].map(b => [b.offsetLeft - b.parentNode.offsetLeft, b.offsetWidth])"
	before := b.eval(places)
	b.eval("($('kill').click(), $('kill').click())")
	b.awaitText("#selected", "node3 was killed")
	b.eval("$('kill').click()")
	if after := b.eval(places); after != before {
		t.Errorf("the buttons have moved from %s to %s", before, after)
	}
	b.awaitText("#hint", "Restart the node")
	if n := commands.Load(); n != 1 {
		t.Errorf("a double click has sent %d commands", n)
	}

	b.click(node(2))
	b.click("#status")
	b.await("location.pathname === '/demo/nodes/node2/' && document.querySelector('#members tr')")
	b.eval("setTimeout(() => navigation.back())")
	b.awaitText("#selected", "node2 is running")
	b.navigate(b.eval("location.href")) // a browser may also load the page again
	b.awaitText("#selected", "node2 is running")
	b.awaitText("#hint", "Restart the node")

	// Another window may have outdated a button. The refusal is shown for a while.
	if got := b.eval("run('restart', 1).then(showHeader).then(() => $('hint').textContent.trim())"); got != "cannot restart node1: it is running" {
		t.Errorf("after a refused command, the page says %q", got)
	}
	b.awaitText("#hint", "Restart the node")

	use(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	b.awaitText(".stale #hint", "The program does not answer.")
	b.awaitText("#summary", "out of date")
	b.screenshot("demo-stale", 1180, 800, "light")
	use(demo)
	b.click("#add")
	b.awaitCount("#nodes g", 4)

	use(proxyTo(t, program.start(t, 1), "/demo"))
	b.awaitCount("#nodes g", 1)
	b.awaitText("#hint", "Press Kill.")
	b.await("$('events').textContent.includes('node1 started') && !$('events').textContent.includes('node2')")
}

// allNodesEnd lets a node leave beside a paused one, which is then killed. The
// keyboard selects the node.
func allNodesEnd(t *testing.T, b *tab, program demoProgram) {
	b.navigate(program.start(t, 2))
	b.click("#pause")
	b.awaitText("#summary", "Only node2 is running.")
	b.press(kb.Tab + kb.Tab + kb.Enter)
	b.awaitText("#selected", "node2 is running")
	b.click("#leave")
	b.awaitText("#events", "node2 began to leave")
	b.click(node(1))
	b.click("#kill")
	b.awaitCount("#nodes .stopped", 2)
	b.awaitText("#summary", "No node is running.")
	b.awaitCount("#nodes .alive", 0)
	b.awaitText(node(1), "killed")
	b.awaitText(node(2), "left")
	b.awaitCount("#partition:disabled", 1)
	b.screenshot("demo-ended", 375, 1300, "light")
	b.wantNoErrors()
}
