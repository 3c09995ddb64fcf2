package composetest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

const (
	root = "../../.." // of the checkout

	// scriptTimeout ends a script that hangs, so that the cleanup still runs. It
	// allows for builds without a cache.
	scriptTimeout = 10 * time.Minute
)

// project is a Compose project. A method that fails ends the test.
type project struct {
	t   *testing.T
	dir string // examples/service in a copy of the checkout
	env []string
}

// newProject returns a project that is removed when the test ends.
func newProject(t *testing.T) *project {
	name := "memberlist-test-" + strings.ToLower(rand.Text()[:8])
	p := &project{t: t, dir: filepath.Join(copyCheckout(t), "examples", "service")}
	p.env = append(slices.DeleteFunc(os.Environ(), changesProject),
		"COMPOSE_PROJECT_NAME="+name, "COMPOSE_FILE=compose.yaml", "no_proxy=127.0.0.1,"+os.Getenv("no_proxy"))
	t.Log(p.must("docker version --format 'Docker Engine {{.Server.Version}}' && docker compose version"))
	t.Cleanup(func() {
		if t.Failed() {
			logs, _ := p.run("docker compose logs --tail 40 2>&1")
			t.Log(logs)
		}
		p.must("docker compose down")
		// "down --rmi" removes images concurrently, which can fail if they share
		// layers.
		for image := range strings.FieldsSeq(p.must("docker images --format '{{.Repository}}' '" + name + "*'")) {
			p.must("docker rmi " + image)
		}
		// The images from before an upgrade have lost their names.
		p.must("docker image prune --force --filter label=com.docker.compose.project=" + name)
	})
	return p
}

// changesProject reports whether an entry of the environment is a setting of
// Compose or of compose.yaml.
func changesProject(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	return strings.HasPrefix(name, "COMPOSE_") || name == "PACKAGE" || name == "GOSSIP_KEY"
}

// copyCheckout returns a copy without the files that Git ignores, such as .env.
func copyCheckout(t *testing.T) string {
	names, err := exec.Command("git", "-C", root, "ls-files", "-z", "--cached", "--others", "--exclude-standard").Output()
	if err != nil {
		t.Fatalf("git ls-files: %v", err)
	}
	dir := t.TempDir()
	for name := range strings.SplitSeq(string(names), "\x00") {
		from, to := filepath.Join(root, name), filepath.Join(dir, name)
		if info, err := os.Stat(from); err != nil || info.IsDir() {
			continue // Git also lists deleted files
		}
		data, err := os.ReadFile(from)
		if err := errors.Join(err, os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, data, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// run runs a script as if a user had pasted it, so a line that fails does not
// stop the next one. It returns the standard output.
func (p *project) run(script string) (string, error) {
	p.t.Helper()
	p.t.Log("$", script)
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", script)
	var stderr strings.Builder
	cmd.Dir, cmd.Env, cmd.Stderr, cmd.WaitDelay = p.dir, p.env, &stderr, proctest.Patience
	out, err := cmd.Output()
	if ctx.Err() != nil {
		p.t.Fatalf("no result after %v\n%s%s", scriptTimeout, out, &stderr)
	}
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// must is like run, but each line must succeed.
func (p *project) must(script string) string {
	p.t.Helper()
	out, err := p.run("set -e; " + script)
	if err != nil {
		p.t.Fatalf("%s\n%v", out, err)
	}
	return out
}

// await waits until a condition holds.
func (p *project) await(what string, holds func() bool) {
	p.t.Helper()
	for limit := time.Now().Add(proctest.Patience); !holds(); time.Sleep(time.Second) {
		if time.Now().After(limit) {
			p.t.Fatalf("still false after %v: %s", proctest.Patience, what)
		}
	}
}

// wantReady checks that the members are ready now.
func (p *project) wantReady(serving []member) {
	p.t.Helper()
	for _, m := range serving {
		p.must("curl -fsS " + m.page + "/ready")
	}
}

// setKey sets the encryption key of new containers. The last line in .env wins.
func (p *project) setKey(key string) { p.appendTo(".env", "GOSSIP_KEY="+key) }

// appendTo adds a line without single quotes to a file.
func (p *project) appendTo(file, line string) { p.must(fmt.Sprintf("echo '%s' >>%s", line, file)) }
