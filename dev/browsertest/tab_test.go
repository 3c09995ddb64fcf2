package browsertest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// browser is the context of the Chromium that all tests share, because it takes
// longer to start than most of them. It is nil if none is installed.
var browser context.Context

func TestMain(m *testing.M) {
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if program, err := exec.LookPath(name); err == nil {
			defer start(program)()
			break
		}
	}
	m.Run()
}

// start starts the browser.
func start(program string) (stop func()) {
	ctx, release := chromedp.NewExecAllocator(context.Background(), append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(program), chromedp.DisableGPU, chromedp.Flag("disable-component-update", true), chromedp.Flag("no-proxy-server", true),
		chromedp.WSURLReadTimeout(patience),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND , EXCLUDE 127.0.0.1"), // no connections to other computers
	)...)
	browser, _ = chromedp.NewContext(ctx)
	if err := chromedp.Do(browser); err != nil {
		panic(err)
	}
	return func() {
		_ = chromedp.Cancel(browser)
		release()
	}
}

// patience is how long a test waits for a page. It only ends tests that would
// never end: a busy computer may need many seconds.
const patience = 2 * time.Minute

// tab is a window of the browser.
type tab struct {
	t   testing.TB
	ctx context.Context

	mu     sync.Mutex
	errors []string // of its pages
}

// open opens a page in a new window, which is closed after the test.
func open(t testing.TB, url string) *tab {
	t.Helper()
	if browser == nil {
		longtest.RequireProgram(t, "chromium")
	}
	ctx, cancel := chromedp.NewContext(browser, chromedp.WithNewWindow(true))
	t.Cleanup(cancel)
	b := &tab{t: t, ctx: ctx}
	messages := chromedp.Console(ctx)
	go func() {
		for m := range messages {
			if m.Type == chromedp.ConsoleError || m.IsException() {
				b.mu.Lock()
				b.errors = append(b.errors, m.Text)
				b.mu.Unlock()
			}
		}
	}()
	b.check(chromedp.Call(ctx, emulation.SetFocusEmulationEnabled, emulation.SetFocusEmulationEnabledParams{Enabled: true})) // only one window can have the focus
	b.navigate(url)
	return b
}

func (b *tab) check(_ any, err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *tab) navigate(url string) {
	b.t.Helper()
	b.check(chromedp.Run(b.ctx, chromedp.Navigate(url)))
}

// press types keys; see package kb. chromedp.KeyEvent would send the text as an
// event of its own, which a page cannot prevent as it can with a keyboard.
func (b *tab) press(keys string) {
	b.t.Helper()
	for _, key := range keys {
		events := kb.Encode(key) // down, the text if there is one, up
		down, up := *events[0], *events[len(events)-1]
		down.Text = events[1].Text
		b.check(chromedp.Call(b.ctx, input.DispatchKeyEvent, down))
		b.check(chromedp.Call(b.ctx, input.DispatchKeyEvent, up))
	}
}

// eval returns the value of a JavaScript expression as text.
func (b *tab) eval(expression string) string {
	b.t.Helper()
	text, err := chromedp.Run(b.ctx, chromedp.Evaluate[string]("(async () => String(await ("+expression+")))()", chromedp.EvalAwaitPromise))
	if err != nil {
		b.t.Fatalf("%s: %v", expression, err)
	}
	return text
}

// await waits until a JavaScript expression is true. One that fails is not true
// yet: the page may still be loading.
func (b *tab) await(expression string) {
	b.t.Helper()
	for begun := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		if ok, _ := chromedp.Run(b.ctx, chromedp.Evaluate[bool]("Boolean("+expression+")")); ok {
			return
		}
		if time.Since(begun) > patience {
			b.t.Fatalf("not true within %v: %s\nthe page shows: %s", patience, expression, b.eval("document.body.innerText.slice(0, 1500)"))
		}
	}
}

// awaitText waits until the element with a selector contains a text.
func (b *tab) awaitText(selector, text string) {
	b.t.Helper()
	b.await(fmt.Sprintf("document.querySelector(%q).textContent.includes(%q)", selector, text))
}

// awaitCount waits until a number of elements match a selector.
func (b *tab) awaitCount(selector string, want int) {
	b.t.Helper()
	b.await(fmt.Sprintf("document.querySelectorAll(%q).length === %d", selector, want))
}

// click waits until an element is enabled, and clicks it. It does not use the
// mouse, because the element may be moving.
func (b *tab) click(selector string) {
	b.t.Helper()
	b.awaitCount(selector+":not([hidden], :disabled, [inert] *)", 1)
	b.eval(fmt.Sprintf("document.querySelector(%q).dispatchEvent(new MouseEvent('click'))", selector))
}

// wantNoErrors checks that no page has written an error to the console, thrown an
// exception, or violated its Content-Security-Policy.
func (b *tab) wantNoErrors() {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, text := range b.errors {
		b.t.Errorf("error in the page: %s", text)
	}
}

// screenshots is the folder for images of the pages, or "".
var screenshots = os.Getenv("MEMBERLIST_SCREENSHOTS")

// screenshot writes name.png. colorScheme is "light" or "dark".
func (b *tab) screenshot(name string, width, height int64, colorScheme string) {
	b.t.Helper()
	if screenshots == "" {
		return
	}
	b.check(chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: colorScheme}},
	}))
	b.check(chromedp.Run(b.ctx, chromedp.EmulateViewport(width, height)))
	png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	b.check(nil, err)
	b.check(nil, os.WriteFile(filepath.Join(screenshots, name+".png"), png, 0o644))
}
