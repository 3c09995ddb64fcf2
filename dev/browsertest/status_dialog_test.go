package browsertest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/memberlist/memberlist/status"
)

// askUntil presses "Do they agree?" until the answer begins with a text. On a busy
// computer, a member may answer too late.
func (b *tab) askUntil(answer string) {
	b.t.Helper()
	b.await(fmt.Sprintf("$('views').textContent.startsWith(%q) || !$('views').textContent.startsWith('Asking') && void $('compare').click()", answer))
}

// A member fails while its dialog is open, in a browser in another time zone.
func TestDialogAndAnswerFollowFailure(t *testing.T) {
	t.Parallel()
	nodes := startWeb(t)
	b := open(t, "about:blank")
	b.check(chromedp.Call(b.ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Pacific/Marquesas"}))
	b.navigate(serve(t, status.Handler(nodes[0])))
	b.awaitText("#count", "3")
	b.eval("details('web-2')")
	b.awaitText("#d-text", "web-2 has been alive")
	nodes[1].Shutdown()
	b.awaitText("#d-facts", "dead since")
	b.awaitText("#d-text", "the process has ended")
	b.awaitText("#d-text", "web-2 failed ")
	failedAt := regexp.MustCompile(`web-2 failed [^.]*(?:\.\d[^.]*)?, at (\d\d:\d\d:\d\d)`).FindStringSubmatch(b.eval("$('d-text').textContent"))
	if failedAt == nil {
		t.Fatalf("the explanation has no time: %s", b.eval("$('d-text').textContent"))
	}
	for _, part := range []string{"#d-facts", "#problems"} {
		b.awaitText(part, failedAt[1])
	}
	b.awaitText("#clock", "times in UTC"+strings.TrimSuffix(time.Now().Format("Z07:00"), "Z"))
	b.press(kb.Escape)
	b.askUntil("Not known: only 2 members answered, and these see the same 2 members.web-2 counts as failed, and was not asked.")
	const sample = "{groups: [{members: ['a', 'b'], alive: 5}], skipped: 3}"
	if got := b.eval("comparisonLines(" + sample + ")"); !strings.HasPrefix(got, "Not known") || !strings.Contains(got, "left out 3 members") {
		t.Errorf("the answer of a sample is %q", got)
	}
	b.wantNoErrors()
}
