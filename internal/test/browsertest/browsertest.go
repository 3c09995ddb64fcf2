// Package browsertest tests pages in a headless Chromium.
package browsertest

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"
)

// Tab is a tab of a headless Chromium, which is controlled over the DevTools
// protocol. Each tab has its own window, so that its page is visible.
type Tab struct {
	t       testing.TB
	browser *browser
	session string   // the DevTools session of the tab
	errors  []string // errors of the pages, guarded by browser.mu
}

// browser is a process of Chromium. Tests that run at the same time share it,
// because it takes longer to start than most tests.
type browser struct {
	cmd     *exec.Cmd
	in      io.WriteCloser
	folder  string // with its profile
	numTabs int    // guarded by running

	mu      sync.Mutex                   // guards the following fields
	lastID  int                          // ID of the latest request
	results map[int]chan json.RawMessage // receive the results of the requests, by ID
	tabs    map[string]*Tab              // by session
}

// running has the browser that tests share now, or nil.
var running struct {
	sync.Mutex
	*browser
}

// patience is how long a test waits for the browser. It only ends tests that
// would never end: a busy computer may need many seconds for a page.
const patience = 2 * time.Minute

// Open opens a page in a new tab, which is closed after the test. It skips the
// test if Chromium is not installed.
func Open(t testing.TB, url string) *Tab {
	t.Helper()
	b := &Tab{t: t, browser: acquire(t)}
	var target struct{ TargetID string }
	b.call("Target.createTarget", map[string]any{"url": "about:blank", "newWindow": true}, &target)
	t.Cleanup(func() {
		b.call("Target.closeTarget", map[string]any{"targetId": target.TargetID}, nil)
		b.release()
	})
	var attached struct{ SessionID string }
	b.call("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
	b.browser.mu.Lock()
	b.session = attached.SessionID
	b.browser.tabs[b.session] = b
	b.browser.mu.Unlock()
	b.call("Runtime.enable", nil, nil)
	b.call("Log.enable", nil, nil)
	b.call("Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true}, nil) // only one window can have the focus
	b.Navigate(url)
	return b
}

// acquire returns the running browser. If there is none, it starts one.
func acquire(t testing.TB) *browser {
	t.Helper()
	running.Lock()
	defer running.Unlock()
	if running.browser == nil {
		running.browser = start(t)
	}
	running.numTabs++
	return running.browser
}

// release ends the browser if no other test uses it.
func (b *Tab) release() {
	running.Lock()
	defer running.Unlock()
	if running.numTabs--; running.numTabs > 0 {
		return
	}
	b.call("Browser.close", nil, nil)
	running.in.Close()
	_ = running.cmd.Wait()
	if err := os.RemoveAll(running.folder); err != nil {
		b.t.Error(err)
	}
	running.browser = nil
}

// start starts Chromium.
func start(t testing.TB) *browser {
	t.Helper()
	var program string
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if found, err := exec.LookPath(name); err == nil && program == "" {
			program = found
		}
	}
	if program == "" {
		t.Skip("Chromium is not installed")
	}
	fromTest, toBrowser, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	fromBrowser, toTest, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	folder, err := os.MkdirTemp("", "browsertest")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
		"--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE 127.0.0.1", // no connections to other computers
		"--user-data-dir="+folder, "--remote-debugging-pipe", "about:blank")
	cmd.ExtraFiles = []*os.File{fromTest, toTest} // Chromium reads from file descriptor 3 and writes to 4
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	fromTest.Close()
	toTest.Close()
	b := &browser{cmd: cmd, in: toBrowser, folder: folder, results: make(map[int]chan json.RawMessage), tabs: make(map[string]*Tab)}
	go b.receive(fromBrowser)
	return b
}

// Navigate opens another page in the tab.
func (b *Tab) Navigate(url string) {
	b.t.Helper()
	b.call("Page.navigate", map[string]any{"url": url}, nil)
}

// WantNoErrors checks that no page has written an error to the console, thrown
// an exception, or violated its Content-Security-Policy.
func (b *Tab) WantNoErrors() {
	b.t.Helper()
	b.browser.mu.Lock()
	defer b.browser.mu.Unlock()
	for _, text := range b.errors {
		b.t.Errorf("error in the page: %s", text)
	}
}

// receive reads the messages of the browser. It passes results to the waiting
// calls, and stores errors of the pages in their tabs.
func (b *browser) receive(r io.Reader) {
	in := bufio.NewReader(r)
	for {
		text, err := in.ReadBytes(0) // each message ends with a zero byte
		if err != nil {
			return
		}
		var msg struct {
			ID        int
			SessionID string
			Method    string
			Result    json.RawMessage
			Params    struct {
				Type  string
				Entry struct{ Level string }
			}
		}
		if json.Unmarshal(text[:len(text)-1], &msg) != nil {
			continue
		}
		b.mu.Lock()
		if done := b.results[msg.ID]; done != nil {
			done <- msg.Result
		}
		isError := msg.Method == "Runtime.exceptionThrown" || msg.Method == "Log.entryAdded" && msg.Params.Entry.Level == "error" ||
			msg.Method == "Runtime.consoleAPICalled" && msg.Params.Type == "error"
		if tab := b.tabs[msg.SessionID]; tab != nil && isError {
			tab.errors = append(tab.errors, string(text))
		}
		b.mu.Unlock()
	}
}

// call calls a method of the DevTools protocol. It stores the response in
// result, unless result is nil.
func (b *Tab) call(method string, params, result any) {
	b.t.Helper()
	b.browser.mu.Lock()
	b.browser.lastID++
	id, done := b.browser.lastID, make(chan json.RawMessage, 1)
	b.browser.results[id] = done
	b.browser.mu.Unlock()
	msg := map[string]any{"id": id, "method": method}
	if params != nil {
		msg["params"] = params
	}
	if !strings.HasPrefix(method, "Browser.") && !strings.HasPrefix(method, "Target.") { // these belong to no tab
		msg["sessionId"] = b.session
	}
	text, _ := json.Marshal(msg)
	if _, err := b.browser.in.Write(append(text, 0)); err != nil {
		b.t.Errorf("%s: %v", method, err)
		return
	}
	select {
	case answer := <-done:
		if result != nil && len(answer) > 0 { // there is none if the browser has just replaced the page
			if err := json.Unmarshal(answer, result); err != nil {
				b.t.Fatalf("%s: %v in %s", method, err, answer)
			}
		}
	case <-time.After(patience):
		b.t.Errorf("%s: no answer from Chromium", method)
	}
}

// Eval evaluates a JavaScript expression in the page, and returns its value as
// text.
func (b *Tab) Eval(expression string) string {
	b.t.Helper()
	var got struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	b.call("Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true, "awaitPromise": true}, &got)
	if got.ExceptionDetails != nil {
		b.t.Fatalf("%s: %s", expression, got.ExceptionDetails)
	}
	return fmt.Sprint(got.Result.Value)
}

// Await waits until a JavaScript expression is true. An expression that throws
// an exception is not true yet: the page may still be loading.
func (b *Tab) Await(expression string) {
	b.t.Helper()
	begun := time.Now()
	for b.Eval("(() => { try { return Boolean("+expression+") } catch { return false } })()") != "true" {
		if time.Since(begun) > patience {
			b.t.Fatalf("not true within %v: %s\nthe page shows: %s", patience, expression, b.Eval("document.body.innerText.slice(0, 1000)"))
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// PressKey presses a key. The parameters are the properties of the
// KeyboardEvent with the same names.
func (b *Tab) PressKey(key, code string, keyCode int) {
	b.t.Helper()
	for _, kind := range []string{"keyDown", "keyUp"} {
		params := map[string]any{"type": kind, "key": key, "code": code, "windowsVirtualKeyCode": keyCode}
		if kind == "keyDown" && len(key) == 1 {
			params["text"] = key
		} else if kind == "keyDown" && key == "Enter" {
			params["text"] = "\r"
		}
		b.call("Input.dispatchKeyEvent", params, nil)
	}
}

// Screenshot writes an image of the page to the file name.png in the folder
// that the environment variable MEMBERLIST_SCREENSHOTS contains. If the
// variable is empty, Screenshot does nothing. colorScheme is "light" or "dark".
func (b *Tab) Screenshot(name string, width, height int, colorScheme string) {
	folder := os.Getenv("MEMBERLIST_SCREENSHOTS")
	if folder == "" {
		return
	}
	b.call("Emulation.setScrollbarsHidden", map[string]any{"hidden": true}, nil)
	b.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
	b.call("Emulation.setEmulatedMedia", map[string]any{"features": []any{map[string]any{"name": "prefers-color-scheme", "value": colorScheme}}}, nil)
	var shot struct{ Data string }
	b.call("Page.captureScreenshot", map[string]any{"format": "png"}, &shot)
	png, err := base64.StdEncoding.DecodeString(shot.Data)
	if err == nil {
		err = os.WriteFile(folder+"/"+name+".png", png, 0o644)
	}
	if err != nil {
		b.t.Error(err)
	}
}
