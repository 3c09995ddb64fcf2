package browsertest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/status"
)

// clippedOrJoined is an expression for the texts that reach beyond their card, and the
// captions of plots that touch.
const clippedOrJoined = `(() => {
	const box = e => { const r = document.createRange(); r.selectNodeContents(e); return r.getBoundingClientRect(); };
	const clipped = [...document.querySelectorAll(".card :is(td, th, li, span, output)")].filter(e => box(e).right > e.closest(".card").getBoundingClientRect().right);
	const touch = (a, b) => a.width && b.width && a.left < b.right + 4 && b.left < a.right + 4 && a.top < b.bottom && b.top < a.bottom;
	const joined = [...document.querySelectorAll(".axis span")].filter(e => [...e.parentNode.children].some(o => o !== e && touch(box(e), box(o))));
	return [...clipped, ...joined].map(e => e.textContent).join(" | ") + (document.documentElement.scrollWidth > innerWidth ? " the page" : "");
})()`

func TestStatusOnPhone(t *testing.T) {
	t.Parallel()
	tags := map[string]string{"role": "web"}
	for i := range 40 { // the dialog is higher than the screen
		tags[fmt.Sprint("t", i)] = "x"
	}
	node := cluster.New(testbed.Network(t).Config("web-1"), cluster.Options{Tags: tags})
	t.Cleanup(func() { node.Close() })
	prices := cluster.OpenMap[string](node, "prices")
	if err := node.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := prices.Put(strings.Repeat("key", 20), maliciousText); err != nil {
		t.Fatal(err)
	}
	h := status.Handler(node.Memberlist(), status.SharedData(node)...)
	b := open(t, "about:blank")
	b.check(chromedp.Run(b.ctx, chromedp.EmulateViewport(375, 667)))
	b.navigate(serve(t, h))
	b.awaitText("#sections", "keykey")
	const widestCaptions = "stat(3, 'Dropped', '1', 'in total', Array(59).fill(12345), n => short(n) + ' in 10 s')"
	if got := b.eval(widestCaptions + ", " + clippedOrJoined); got != "" {
		t.Errorf("cut off or run together: %s", got)
	}

	b.click("#members tr")
	for _, top := range []int{0, 9999} {
		const isOnTop = "(e => (r => document.elementFromPoint(r.x + r.width / 2, r.y + r.height / 2))(e.getBoundingClientRect()) === e)"
		if b.eval(fmt.Sprintf("$('details').scrollTop = %d, %s($('details').querySelector('button'))", top, isOnTop)) != "true" {
			t.Errorf("Close is out of reach when the dialog is scrolled to %d", top)
		}
	}
	b.screenshot("phone-details", 375, 667, "light")
	b.press(kb.Escape)

	b.eval("$('state').value = 'alive', $('filter').focus()")
	b.press("role=web #&")
	b.check(chromedp.Run(b.ctx, chromedp.Reload()))
	b.awaitText("#count", "0 of 1")
	if got := b.eval("$('filter').value + ', ' + $('state').value"); got != "role=web #&, alive" {
		t.Errorf("after a reload, the filters are %q", got)
	}
	b.screenshot("phone-entries", 375, 1700, "light")
	b.wantNoErrors()
}

// Neither a phone nor a keyboard can hover over a square.
func TestOwnerOfShardWithoutMouse(t *testing.T) {
	t.Parallel()
	b := open(t, "about:blank")
	b.check(chromedp.Run(b.ctx, chromedp.EmulateViewport(375, 667)))
	openInvented(t, b, status.Handler(startWith(t, "")[0]), 16)
	ownerOf := func(shard int) string {
		return b.eval(fmt.Sprintf("Object.entries(data.shards[0].owners).find(([, all]) => all.includes(%d))[0]", shard))
	}
	b.eval("document.querySelector('.shards .owners > :last-child button').focus()")
	b.press(kb.Tab + "17")
	b.awaitText(".shards output", "is assigned to "+ownerOf(17)+".")
	b.press("00")
	b.awaitText(".shards output", "does not exist")
	b.eval("document.querySelectorAll('.shards i')[40].click()")
	b.awaitText(".shards output", "is assigned to "+ownerOf(40)+".")
	if got := b.eval("ranges([0, 2, 3, 4, 7, 8]) + " + clippedOrJoined); got != "0, 2–4, 7–8" {
		t.Errorf("the ranges of shards, and what is cut off or runs together: %s", got)
	}
	b.screenshot("phone-shards", 375, 2300, "light")
	b.eval("details('" + ownerOf(40) + "')")
	b.awaitText("#d-facts", "shards “jobs”")
	b.wantNoErrors()
}
