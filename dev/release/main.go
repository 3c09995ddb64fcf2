// Command release checks that the latest commit can be released, and prints the
// commands that tag and push it:
//
//	go run -C dev ./release 1.2.3
//
// It tags a temporary clone, and installs the library, the command memberlist,
// dropin and promcollector from it as users will: once from a git URL, and once
// from the module zips that a proxy would serve. Then it runs them on loopback.
// It also copies each example but the demo into a module of its own, and runs its
// tests there.
//
// It changes neither the repository nor the module cache, and publishes
// nothing. It needs git, and downloads dependencies that are not in the module
// cache.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
)

const usage = "usage: go run -C dev ./release VERSION\nVERSION is that of the release, such as 0.3.0."

func main() {
	if len(os.Args) != 2 || strings.HasPrefix(os.Args[1], "-") {
		fmt.Fprintln(os.Stderr, usage)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := check(ctx, ".", os.Args[1], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "not ready for a release:", err)
		os.Exit(1)
	}
}

// check checks the repository that contains the folder dir.
func check(ctx context.Context, dir, version string, out io.Writer) error {
	r, err := findRelease(ctx, dir, version)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "ok  versions and tags of commit %.12s\n", r.commit)

	scratch, err := os.MkdirTemp("", "memberlist-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	clone := filepath.Join(scratch, "clone")
	if err := r.cloneWithTags(ctx, clone); err != nil {
		return err
	}
	proxies, err := dependencyProxies(ctx)
	if err != nil {
		return err
	}
	git := gitSource(filepath.Join(scratch, "git"), clone, proxies)
	zips := zipSource(filepath.Join(scratch, "zips"), git)
	for _, s := range []source{git, zips} {
		if err := s.try(ctx, r.version, out); err != nil {
			return fmt.Errorf("from %s: %w", s.name, err)
		}
	}
	r.printTags(out)
	return nil
}
