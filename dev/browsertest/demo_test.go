package browsertest

// The demo's own tests check its data in virtual time. These check its page.

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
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
	b.awaitText("#nodes .dead", "dead: process paused")
	b.click("#continue")
	b.awaitCount("#nodes .alive", 5)

	fail(3, "#kill", "was killed")
	b.awaitText("#nodes .dead", "dead: process ended")
	b.awaitCount("#shards .once:not([data-node=node3])", 16)
	b.click("#restart")
	b.awaitCount("#nodes .alive.blue", 5)
	b.await("document.querySelector('#shards [data-node=node3]')")

	fail(2, "#unplug", "lost its cable")
	b.await("document.querySelector('#shards .twice')")
	b.awaitText("#hint", "The network is cut.")
	b.awaitRest()
	b.screenshot("demo", 1180, 800, "light")
	b.click("#colors .yellow")
	b.awaitCount("#nodes .yellow", 1)
	b.screenshot("demo-phone", 375, 740, "dark")
	b.click("#heal")
	b.awaitCount("#nodes .alive.yellow", 5)
	b.wantNoErrors()
}

// crowdOnPhone partitions 16 nodes in a window of 375 pixels.
func crowdOnPhone(t *testing.T, b *tab, program demoProgram) {
	b.check(chromedp.Run(b.ctx, chromedp.EmulateViewport(375, 740)))
	b.navigate(program.start(t, 16))
	b.awaitCount("#nodes .alive", 16)
	if screenshots != "" {
		b.awaitCount("#shards .once", 16)
	}
	b.click("#partition")
	b.awaitCount("#borders line", 2)
	b.awaitText("#hint", "The network is cut.")
	b.awaitCount("#nodes g:nth-child(n+9).dead", 8)
	b.awaitCount("#nodes g:nth-child(-n+8).alive", 8)
	b.click(node(12))
	b.awaitText("#selected", "node12 is cut off")
	b.awaitRest()
	const faults = `(() => {
		const all = selector => [...document.querySelectorAll(selector)].filter(e => e.textContent || e.matches(".disc, button"))
			.map(e => ({e, box: e.getBoundingClientRect()})).filter(x => x.box.width);
		const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
		const texts = all("#picture text"), parts = all(".caption, .disc");
		return [
			...all("button, .disc, #picture text").filter(({box}) => box.left < 0 || box.right > 375 || box.bottom > 740).map(x => "outside: " + x.e.outerHTML),
			...texts.filter(({e}) => parseFloat(getComputedStyle(e).fontSize) * e.getScreenCTM().a < 11).map(x => "too small: " + x.e.outerHTML),
			...all(".disc").filter(({box}) => box.width < 24).map(x => "hard to hit: " + x.e.outerHTML),
			...parts.filter(x => parts.some(y => x !== y && overlap(x.box, y.box))).map(x => "covered: " + x.e.parentNode.ariaLabel),
		].join("\n");
	})()`
	if got := b.eval(faults); got != "" {
		t.Error(got)
	}
	b.screenshot("demo-crowd-phone", 375, 740, "light")
	b.screenshot("demo-crowd", 1180, 800, "dark")
	b.click("#heal")
	b.awaitCount("#borders line", 0)
	b.awaitText("#hint", "Press Kill.")
	b.wantNoErrors()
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
	if got := b.eval("run('restart', 1).then(showHint).then(() => $('hint').textContent.trim())"); got != "cannot restart node1: it is running" {
		t.Errorf("after a refused command, the page says %q", got)
	}
	b.awaitText("#hint", "Restart the node")

	use(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	b.awaitText(".stale #hint", "The program does not answer.")
	b.screenshot("demo-stale", 1180, 800, "light")
	use(demo)
	b.click("#add")
	b.awaitCount("#nodes g", 4)

	use(proxyTo(t, program.start(t, 1), "/demo"))
	b.awaitCount("#nodes g", 1)
	b.awaitText("#hint", "Press Kill.")
	b.await("$('events').textContent.includes('node1 started') && !$('events').textContent.includes('node2')")
}

// allNodesEnd lets a node leave beside a paused one, which is then killed.
func allNodesEnd(t *testing.T, b *tab, program demoProgram) {
	b.navigate(program.start(t, 2))
	b.click("#pause")
	b.awaitText("#summary", "Only node2 is running.")
	b.click(node(2))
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
