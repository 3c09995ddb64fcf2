package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// testRepo is a git repository that has only the files of versionPlaces.
type testRepo struct {
	t   *testing.T
	dir string
}

// newTestRepo returns a repository whose files name the version 0.10.0.
func newTestRepo(t *testing.T) testRepo {
	longtest.RequireProgram(t, "git")
	r := testRepo{t, t.TempDir()}
	r.git("init")
	r.write("CHANGELOG.md", "# Changelog\n\n## [0.10.0] - today\n\n## 0.9.0\n")
	r.write("README.md", "go get "+modulePath+"@v0.10.0\n")
	r.write("dropin/go.mod", "require "+modulePath+" v0.10.0\n")
	r.write("dropin/README.md", modulePath+"/dropin v0.10.0\n")
	r.write("dropin/doc.go", "// "+modulePath+"/dropin v0.10.0\n")
	r.write("promcollector/go.mod", "require "+modulePath+" v0.10.0\n")
	r.commit()
	return r
}

func (r testRepo) git(args ...string) string {
	r.t.Helper()
	c := command{dir: r.dir, env: []string{"GIT_CONFIG_GLOBAL=" + os.DevNull}}
	out, err := c.run(r.t.Context(), "git", append([]string{"-c", "user.name=test", "-c", "user.email=test@example.com"}, args...)...)
	if err != nil {
		r.t.Fatal(err)
	}
	return out
}

func (r testRepo) write(name, content string) {
	r.t.Helper()
	path := filepath.Join(r.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		r.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		r.t.Fatal(err)
	}
}

func (r testRepo) commit() {
	r.git("add", ".")
	r.git("commit", "--allow-empty", "-m", "change")
}

func TestObstaclesAreNamed(t *testing.T) {
	for name, c := range map[string]struct {
		version string
		change  func(testRepo)
		want    string // in the error; "" for no error
	}{
		"none":            {"0.10.0", func(testRepo) {}, ""},
		"with v":          {" v0.10.0\n", func(testRepo) {}, ""},
		"tagged already":  {"0.10.0", func(r testRepo) { r.git("tag", "-m", "annotated", "v0.10.0") }, ""},
		"no version":      {"0.3", func(testRepo) {}, "is not a version"},
		"another version": {"0.1.0", func(testRepo) {}, "promcollector/go.mod names the version 0.10.0, want 0.1.0"},
		"not committed":   {"0.10.0", func(r testRepo) { r.write("dropin/doc.go", "") }, "not committed"},
		"old changelog": {"0.10.0", func(r testRepo) {
			r.write("CHANGELOG.md", "## Unreleased\n\n## 0.10.0\n")
			r.commit()
		}, "CHANGELOG.md names the version Unreleased"},
		"old README": {"0.10.0", func(r testRepo) {
			r.write("README.md", "go get "+modulePath+"@v0.9.0\n")
			r.commit()
		}, "README.md names the version 0.9.0"},
		"tag of another commit": {"0.10.0", func(r testRepo) {
			r.git("tag", "dropin/v0.10.0")
			r.commit()
		}, "has the tag dropin/v0.10.0 already"},
	} {
		t.Run(name, func(t *testing.T) {
			repo := newTestRepo(t)
			c.change(repo)
			_, err := findRelease(t.Context(), filepath.Join(repo.dir, "dropin"), c.version)
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got the error %v, want %q", err, c.want)
			}
		})
	}
}

// The printed commands publish the checked commit, as main and under each tag.
func TestCommandsPushMainAndTags(t *testing.T) {
	repo, origin := newTestRepo(t), testRepo{t, t.TempDir()}
	origin.git("init", "--bare")
	repo.git("remote", "add", "origin", origin.dir)
	r, err := findRelease(t.Context(), repo.dir, "0.10.0")
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	r.printTags(&out)
	repo.commit() // was not checked
	for line := range strings.Lines(out.String()) {
		if args, ok := strings.CutPrefix(line, "git "); ok {
			repo.git(strings.Fields(args)...)
		}
	}
	const want = "main\ndropin/v0.10.0\npromcollector/v0.10.0\nv0.10.0"
	if got := origin.git("for-each-ref", "--points-at", r.commit, "--format=%(refname:short)"); got != want {
		t.Errorf("the published commit has the names\n%s\nwant\n%s", got, want)
	}
}

// The repository has no command to install, so the check fails after it has
// tagged its clone.
func TestBrokenReleaseGetsNoTags(t *testing.T) {
	t.Setenv("GOPROXY", "off")
	repo := newTestRepo(t)
	var out strings.Builder
	err := check(t.Context(), repo.dir, "0.10.0", &out)
	if err == nil || !strings.Contains(err.Error(), "from a git URL: go install") {
		t.Errorf("got the error %v, want one of go install", err)
	}
	if tags := repo.git("tag"); tags != "" || strings.Contains(out.String(), "git tag") {
		t.Errorf("the repository has the tags %q, and the output is:\n%s", tags, &out)
	}
}
