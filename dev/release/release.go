package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// modulePath is the path of the root module.
const modulePath = "github.com/memberlist/memberlist"

// release is a commit that is about to be released.
type release struct {
	repo    command // runs in the repository, which it must not change
	commit  string
	version string // with a leading "v"
}

// validVersion matches the versions that modulePath may have. From v2 on, the
// path would need a suffix (https://go.dev/ref/mod#major-version-suffixes).
var validVersion = regexp.MustCompile(`^v[01]\.(0|[1-9]\d*)\.(0|[1-9]\d*)(-[0-9A-Za-z.-]+)?$`)

// findRelease returns the latest commit of the repository that contains dir.
// The error lists all reasons why it cannot get the version.
func findRelease(ctx context.Context, dir, version string) (*release, error) {
	r := &release{repo: command{dir: dir}, version: "v" + strings.TrimPrefix(strings.TrimSpace(version), "v")}
	if !validVersion.MatchString(r.version) {
		return nil, fmt.Errorf("%q is not a version below 2.0.0, such as 0.3.0", version)
	}
	var err error
	r.repo.dir, err = r.repo.run(ctx, "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return nil, err
	}
	r.commit, err = r.repo.run(ctx, "git", "rev-parse", "HEAD")
	if err != nil {
		return nil, err
	}
	return r, errors.Join(r.checkCommitted(ctx), r.checkVersions(ctx), r.checkTags(ctx))
}

// checkCommitted returns an error if the tags would leave changes out.
func (r *release) checkCommitted(ctx context.Context) error {
	changed, err := r.repo.run(ctx, "git", "--no-optional-locks", "status", "--porcelain", "--untracked-files=no")
	if err == nil && changed != "" {
		return fmt.Errorf("these changes are not committed:\n%s", changed)
	}
	return err
}

// versionPlaces are the files that name the version. It is the group of the
// first match. Other projects ignore the replace lines of a go.mod, so a wrong
// version there shows only after the release.
var versionPlaces = []struct {
	file    string
	pattern *regexp.Regexp
}{
	{"CHANGELOG.md", regexp.MustCompile(`(?m)^## \[?v?([^\s\]]+)`)},
	{"README.md", regexp.MustCompile(`go get ` + modulePath + `@v(\S+)`)},
	{"dropin/go.mod", regexp.MustCompile(modulePath + ` v(\S+)`)},
	{"dropin/README.md", regexp.MustCompile(modulePath + `/dropin v(\S+)`)},
	{"dropin/doc.go", regexp.MustCompile(modulePath + `/dropin v(\S+)`)},
	{"promcollector/go.mod", regexp.MustCompile(modulePath + ` v(\S+)`)},
}

// checkVersions returns an error for each of versionPlaces with another
// version.
func (r *release) checkVersions(ctx context.Context) error {
	var errs []error
	for _, place := range versionPlaces {
		text, err := r.repo.run(ctx, "git", "show", r.commit+":"+place.file)
		switch match := place.pattern.FindStringSubmatch(text); {
		case err != nil:
			errs = append(errs, err)
		case match == nil:
			errs = append(errs, fmt.Errorf("%s names no version, want %s", place.file, r.version))
		case "v"+match[1] != r.version:
			errs = append(errs, fmt.Errorf("%s names the version %s, want %s", place.file, match[1], r.version[1:]))
		}
	}
	return errors.Join(errs...)
}

// tags returns the tags of the three modules. That of the root module is first,
// because the others require it.
func (r *release) tags() []string {
	return []string{r.version, "dropin/" + r.version, "promcollector/" + r.version}
}

// checkTags returns an error for each tag that another commit has already. A
// published tag must never move: users have its checksum.
func (r *release) checkTags(ctx context.Context) error {
	var errs []error
	for _, tag := range r.tags() {
		other, err := r.repo.run(ctx, "git", "tag", "--list", tag, "--format=%(if)%(object)%(then)%(object)%(else)%(objectname)%(end)")
		if err == nil && other != "" && other != r.commit {
			err = fmt.Errorf("commit %.12s has the tag %s already", other, tag)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// cloneWithTags clones the repository into the folder dir, and sets the tags
// there.
func (r *release) cloneWithTags(ctx context.Context, dir string) error {
	if _, err := r.repo.run(ctx, "git", "clone", "--quiet", "--bare", "--no-tags", ".", dir); err != nil {
		return err
	}
	for _, tag := range r.tags() {
		if _, err := r.repo.run(ctx, "git", "--git-dir="+dir, "update-ref", "refs/tags/"+tag, r.commit); err != nil {
			return err
		}
	}
	return nil
}

// printTags prints the commands that make the release. They also push the commit
// to main, whose README is the one that visitors of the repository see.
func (r *release) printTags(out io.Writer) {
	fmt.Fprintf(out, "\nTo release %s, run:\n\n", r.version)
	for _, tag := range r.tags() {
		fmt.Fprintf(out, "git tag %s %.12s\n", tag, r.commit)
	}
	fmt.Fprintf(out, "git push --atomic origin %.12s:refs/heads/main %s\n", r.commit, strings.Join(r.tags(), " "))
}

// command runs programs in a folder.
type command struct {
	dir string
	env []string // in addition to the environment of this process
}

// run runs a program, and returns its output without spaces around it. The
// error contains all that the program has printed.
func (c command) run(ctx context.Context, name string, args ...string) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = c.dir, append(os.Environ(), c.env...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s%s", name, strings.Join(args, " "), err, &stdout, &stderr)
	}
	return strings.TrimSpace(stdout.String()), nil
}
