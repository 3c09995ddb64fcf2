package browsertest

import (
	"bufio"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"
)

// startDemo runs examples/cluster with two nodes, and returns the URL of its page.
func startDemo(t *testing.T) string {
	program := filepath.Join(t.TempDir(), "demo.exe")
	build := exec.Command("go", "build", "-o", program, "./examples/cluster")
	build.Dir = "../../.."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	demo := exec.CommandContext(t.Context(), program, "-n", "2", "-for", "10m", "-script", "9m kill 2", "-http", "127.0.0.1:0")
	out, err := demo.StdoutPipe()
	if err == nil {
		err = demo.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = demo.Wait() }) // the end of the context has killed it
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if url := regexp.MustCompile(`http://[0-9.:]+[0-9]`).FindString(lines.Text()); url != "" {
			go io.Copy(io.Discard, out)
			return url
		}
	}
	t.Fatal("the demo has not printed its address")
	return ""
}

func TestDemo(t *testing.T) {
	t.Parallel()
	b := open(t, "about:blank")
	b.navigate(startDemo(t))
	// cell returns a JavaScript expression for a cell of the table: the state
	// in which the node of this row sees the node of this column. Both are
	// numbers from 0.
	cell := func(row, column string) string {
		return "document.querySelectorAll('#nodes tr')[" + row + "].querySelectorAll('.state')[" + column + "].textContent"
	}
	// press clicks the button with this text in a row of the table.
	press := func(row, text string) {
		b.eval("[...document.querySelectorAll('#nodes tr')[" + row + "].querySelectorAll('button')].find(x => x.textContent === '" + text + "').click()")
	}
	b.await("document.querySelectorAll('#nodes tr').length === 2 && " + cell("0", "1") + " === 'alive'")
	b.eval("document.querySelector('#add').click()")
	b.await("document.querySelectorAll('#nodes tr').length === 3 && " + cell("0", "2") + " === 'alive'")
	const shards = "[...document.querySelectorAll('#shards .once b')].map(x => x.textContent)"
	b.await(shards + ".length === 16 && " + shards + ".includes('node3')")
	press("2", "Leave")
	b.await(shards + ".length === 16 && !" + shards + ".includes('node3')")
	b.await(cell("0", "2") + " === 'left'")
	press("2", "Restart")
	b.await(cell("0", "2") + " === 'alive'")
	b.eval("document.querySelectorAll('#nodes input')[2].click()") // selects the third node for the partition
	b.eval("document.querySelector('#partition').click()")
	b.await("!document.querySelector('#heal').disabled")
	if screenshots != "" {
		time.Sleep(5 * time.Second) // until the screenshots can show failed nodes
	}
	b.screenshot("demo", 1180, 700, "light")
	b.screenshot("demo-dark-narrow", 420, 700, "dark")
	b.eval("document.querySelector('#heal').click()")
	b.eval("document.querySelector('#nodes a').click()")
	b.await("location.pathname === '/nodes/node1/' && document.querySelectorAll('#members tr').length === 3")
	b.wantNoErrors()
}
