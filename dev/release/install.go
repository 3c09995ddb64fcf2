package main

import (
	"context"
	"embed"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// programs has a folder with a small program for each module.
//
//go:embed testdata
var programs embed.FS

// source is a way in which the go command gets the release.
type source struct {
	name string
	dir  string   // for its module cache and programs
	env  []string // of the go command
}

// gitSource gets the release from a clone, instead of the public repository.
// proxies serve the dependencies.
func gitSource(dir, clone, proxies string) source {
	return source{name: "a git URL", dir: dir, env: append(isolated(dir),
		"GOPROXY="+proxies, "GONOPROXY="+modulePath,
		"GIT_ALLOW_PROTOCOL=file", // the public repository is never asked
		"GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url."+fileURL(clone)+".insteadOf",
		"GIT_CONFIG_VALUE_0=https://"+modulePath,
	)}
}

// zipSource gets the release and its dependencies as zips from the module cache
// of a gitSource that has been tried. The go command has packed them there by
// the rules that a proxy follows.
func zipSource(dir string, git source) source {
	return source{name: "module zips", dir: dir, env: append(isolated(dir),
		"GOPROXY="+cacheAsProxy(moduleCache(git.dir)),
		"GOENV=off", "GOPRIVATE=", "GONOPROXY=", // no setting leads past this proxy
		"GOSUMDB=off", // the dependencies were verified on their way into that cache
	)}
}

// isolated returns the environment of a go command that writes only to dir. In
// the usual module cache, the trial would take the place of the real release.
func isolated(dir string) []string {
	return []string{
		"GOMODCACHE=" + moduleCache(dir), "GOBIN=" + dir, "GOWORK=off",
		"GONOSUMDB=" + modulePath,
		// The cache can be deleted, and the build cache works although its path
		// is new.
		"GOFLAGS=-modcacherw -trimpath",
	}
}

func moduleCache(dir string) string { return filepath.Join(dir, "modules") }

// dependencyProxies returns a value for GOPROXY: the usual module cache, and
// then the usual proxies.
func dependencyProxies(ctx context.Context) (string, error) {
	values, err := command{}.run(ctx, "go", "env", "GOMODCACHE", "GOPROXY")
	cache, proxies, _ := strings.Cut(values, "\n")
	return cacheAsProxy(cache) + "," + proxies, err
}

// cacheAsProxy returns the URL of a module cache for GOPROXY
// (https://go.dev/ref/mod#module-cache).
func cacheAsProxy(cache string) string { return fileURL(filepath.Join(cache, "cache", "download")) }

func fileURL(path string) string {
	u := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(path), "/")}
	return u.String()
}

// try installs and runs all parts of a release.
func (s source) try(ctx context.Context, version string, out io.Writer) error {
	if err := s.tryCommand(ctx, version); err != nil {
		return err
	}
	fmt.Fprintf(out, "ok  command from %s\n", s.name)
	for _, p := range []struct {
		name   string
		module []string // arguments of the go command with which a user adds the module
	}{
		{"library", []string{"get", modulePath + "@" + version}},
		{"dropin", []string{"mod", "edit", "-require=github.com/hashicorp/memberlist@v0.7.0",
			"-replace=github.com/hashicorp/memberlist=" + modulePath + "/dropin@" + version}},
		{"promcollector", []string{"get", modulePath + "/promcollector@" + version}},
	} {
		if err := s.tryProgram(ctx, p.name, p.module, version); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		fmt.Fprintf(out, "ok  %s from %s\n", p.name, s.name)
	}
	return s.tryExamples(ctx, version, out)
}

// installed returns the path of the command memberlist after tryCommand.
func (s source) installed() string { return filepath.Join(s.dir, "memberlist") }

// tryCommand installs the command memberlist, which must report the version.
func (s source) tryCommand(ctx context.Context, version string) error {
	if err := os.MkdirAll(s.dir, 0o755); err != nil {
		return err
	}
	c := command{dir: s.dir, env: s.env}
	if _, err := c.run(ctx, "go", "install", modulePath+"/cmd/memberlist@"+version); err != nil {
		return err
	}
	reported, err := c.run(ctx, s.installed(), "version")
	if err == nil && !strings.Contains(reported, version) {
		return fmt.Errorf("the command reports %q, want the version %s", reported, version)
	}
	return err
}

// tryProgram makes a new module of one of programs, and runs it. Its argument
// is the path of the command memberlist.
func (s source) tryProgram(ctx context.Context, name string, addModule []string, version string) error {
	files, err := fs.Sub(programs, "testdata/"+name)
	if err != nil {
		return err
	}
	return s.tryModule(ctx, name, files, addModule, []string{"run", ".", s.installed()}, version)
}

// demo is the only example that is not for copying. It imports internal packages.
const demo = "cluster"

// tryExamples copies each example of the release into a new module, and runs its
// tests there. Without tests, go test still compiles it.
func (s source) tryExamples(ctx context.Context, version string, out io.Writer) error {
	examples := filepath.Join(moduleCache(s.dir), modulePath+"@"+version, "examples")
	mains, _ := fs.Glob(os.DirFS(examples), "*/main.go") // the pattern is valid
	if len(mains) == 0 {
		return fmt.Errorf("%s has no examples", examples)
	}
	for _, file := range mains {
		name := path.Dir(file)
		if name == demo {
			continue
		}
		files, get := os.DirFS(filepath.Join(examples, name)), []string{"get", modulePath + "@" + version}
		if err := s.tryModule(ctx, "copy-of-"+name, files, get, []string{"test", "./..."}, version); err != nil {
			return fmt.Errorf("copy of examples/%s: %w", name, err)
		}
		fmt.Fprintf(out, "ok  copy of examples/%s from %s\n", name, s.name)
	}
	return nil
}

// tryModule makes a new module of files. addModule and trial are the arguments
// of the go commands that add the release to it, and that try it.
func (s source) tryModule(ctx context.Context, name string, files fs.FS, addModule, trial []string, version string) error {
	c := command{dir: filepath.Join(s.dir, name), env: s.env}
	if err := os.CopyFS(c.dir, files); err != nil {
		return err
	}
	for _, args := range [][]string{{"mod", "init", "example.com/" + name}, addModule, {"mod", "tidy"}, trial} {
		if _, err := c.run(ctx, "go", args...); err != nil {
			return err
		}
	}
	used, err := c.run(ctx, "go", "list", "-m", "-f", "{{.Version}}", modulePath)
	if err == nil && used != version {
		return fmt.Errorf("it uses %s of the library, want %s", used, version)
	}
	return err
}
