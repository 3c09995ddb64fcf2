package browsertest

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// startDemo runs examples/cluster with four nodes, and returns the URL of its page.
func startDemo(t *testing.T) string {
	program := filepath.Join(proctest.Build(t, "../..", "./examples/cluster"), "cluster")
	demo := proctest.Start(t, "demo", exec.Command(program, "-n", "4", "-for", "10m", "-http", "127.0.0.1:0"))
	return demo.Expect(`(http://[0-9.:]+[0-9]).*\n`)[1]
}

func TestDemo(t *testing.T) {
	t.Parallel()
	b := open(t, "about:blank")
	b.navigate(startDemo(t))
	// count waits until a number of elements match a selector.
	count := func(selector string, want int) {
		t.Helper()
		b.await(fmt.Sprintf("document.querySelectorAll(%q).length === %d", selector, want))
	}
	press := func(selector string) {
		t.Helper()
		count(selector+":not([hidden], :disabled)", 1)
		b.eval(fmt.Sprintf("document.querySelector(%q).dispatchEvent(new Event('click'))", selector))
	}
	// measured waits until the page has the time of a kind of failure.
	measured := func(action string) {
		t.Helper()
		b.awaitText(fmt.Sprintf("#times [data-action=%q]", action), " s")
	}
	press("#add")
	count("#nodes .alive", 5)
	count("#shards .once", 16)
	b.await("document.querySelector('#packets .ping')")
	press("#colors .blue")
	count("#nodes .blue", 5)

	press("#nodes g:nth-child(4)")
	press("#pause")
	b.awaitText("#nodes .dead", "dead: process paused")
	measured("was paused")
	press("#continue")
	count("#nodes .alive", 5)

	press("#nodes g:nth-child(3)")
	b.await("document.querySelector('#shards [data-node=node3]')")
	press("#kill")
	b.awaitText("#nodes .dead", "dead: process ended")
	count("#shards .once:not([data-node=node3])", 16)
	measured("was killed")
	press("#restart")
	count("#nodes .alive.blue", 5)

	press("#nodes g:nth-child(2)")
	b.await("document.querySelector('#shards [data-node=node3]')")
	press("#unplug")
	measured("lost its cable")
	b.await("document.querySelector('#shards .twice')")
	b.await("!document.getAnimations().some(a => a instanceof CSSTransition)")
	b.screenshot("demo", 1180, 760, "light")
	press("#colors .yellow")
	count("#nodes .yellow", 1)
	b.screenshot("demo-phone", 375, 740, "dark")
	b.check(chromedp.Run(b.ctx, chromedp.EmulateViewport(375, 740)))
	b.await("[...document.querySelectorAll('button')].map(b => b.getBoundingClientRect()).every(r => r.right <= 375 && r.bottom <= 740)")
	press("#heal")
	count("#nodes .alive.yellow", 5)
	press("#nodes g:nth-child(3)")
	press("#leave")
	count("#nodes .left", 1)

	press("#nodes g:nth-child(2)")
	b.eval("document.querySelector('#status').click()")
	b.await("location.pathname === '/nodes/node2/' && document.querySelectorAll('#members tr').length >= 4")
	b.wantNoErrors()
}
