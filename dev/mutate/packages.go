package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// goPackage is what go list prints about a package.
type goPackage struct {
	ImportPath string
	Name       string
	Dir        string
	GoFiles    []string
	Deps       []string
}

// uses reports whether p depends on the package with an import path.
func (p goPackage) uses(path string) bool {
	return slices.ContainsFunc(p.Deps, func(dep string) bool {
		dep, _, _ = strings.Cut(dep, " ") // "path [variant]"
		return dep == path
	})
}

// findTargets returns the module's packages with the given names.
func findTargets(ctx context.Context, module string, names []string) ([]goPackage, error) {
	all, err := list(ctx, module, "./...")
	if err != nil {
		return nil, err
	}
	var targets []goPackage
	for _, name := range names {
		found := filter(all, func(p goPackage) bool { return p.Name == name })
		if len(found) != 1 {
			return nil, fmt.Errorf("%d packages have the name %q, want 1", len(found), name)
		}
		targets = append(targets, found[0])
	}
	return targets, nil
}

// findUsers returns the packages whose tests depend on a target, with the
// dependencies of these tests. Those with few dependencies come first: their
// tests tend to be faster.
func findUsers(ctx context.Context, module string, patterns []string, targets []goPackage) ([]goPackage, error) {
	all, err := list(ctx, module, append([]string{"-test"}, patterns...)...)
	if err != nil {
		return nil, err
	}
	var users []goPackage
	for _, p := range all {
		path, isTest := strings.CutSuffix(p.ImportPath, ".test")
		if isTest && slices.ContainsFunc(targets, func(t goPackage) bool { return p.uses(t.ImportPath) }) {
			p.ImportPath = path
			users = append(users, p)
		}
	}
	slices.SortStableFunc(users, func(a, b goPackage) int { return len(a.Deps) - len(b.Deps) })
	return users, nil
}

func list(ctx context.Context, dir string, args ...string) ([]goPackage, error) {
	out, err := output(ctx, dir, "go", append([]string{"list", "-json=ImportPath,Name,Dir,GoFiles,Deps"}, args...)...)
	if err != nil {
		return nil, err
	}
	var packages []goPackage
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p goPackage
		if err := d.Decode(&p); err != nil {
			return nil, fmt.Errorf("output of go list: %w", err)
		}
		packages = append(packages, p)
	}
	return packages, nil
}

// output runs a program in dir and returns its standard output.
func output(ctx context.Context, dir, program string, args ...string) ([]byte, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", cmd, err, &stderr)
	}
	return out, nil
}
