package repocheck

import (
	"go/ast"
	"go/types"
	"maps"
	"path/filepath"
	"strings"
	"testing"
)

// layers are the files of package swim. A file may use only files of its own
// layer and of earlier ones. The rules come before node and the machine, so they
// get their facts as arguments. They must not use each other.
var layers = []string{
	"clock timers ratelimit params rule versions member event output claim suspicion",
	"table place record link",
	rules,
	"node selection compatible precedence separation contradiction zones distance",
	"ask",
	"machine getters probe rows changes results exchange link_steps zoneloss orphans " + strings.ReplaceAll(rules+" ", " ", "_steps "),
}

const rules = "verification reply dissemination userbroadcasts returntest takeover reconnect holddown leave move comeback antientropy pushpull inquiry watch crash host restart"

func TestLayers(t *testing.T) {
	layerOf := map[string]int{"doc": 0}
	for i, names := range layers {
		for name := range strings.FieldsSeq(names) {
			layerOf[name] = i
		}
	}
	var trees []*ast.File
	missing := maps.Clone(layerOf)
	for _, f := range sourcesIn(t, "internal/swim") {
		if _, ok := layerOf[layerName(f.path)]; !ok {
			t.Errorf("%s has no layer", f.path)
		}
		delete(missing, layerName(f.path))
		trees = append(trees, f.tree)
	}
	for name := range missing {
		t.Errorf("there is no file %s.go", name)
	}
	// Other packages are not loaded. This causes errors, but names of this
	// package are found nevertheless.
	config := types.Config{Importer: noPackages{}, Error: func(error) {}}
	info := types.Info{Uses: make(map[*ast.Ident]types.Object)}
	_, _ = config.Check("swim", positions, trees, &info)
	found := 0
	for name, object := range info.Uses {
		if object.Pkg() == nil || object.Pkg().Path() != "swim" || !object.Pos().IsValid() {
			continue
		}
		found++
		from, to := positions.Position(name.Pos()), positions.Position(object.Pos())
		switch user, used := layerOf[layerName(from.Filename)], layerOf[layerName(to.Filename)]; {
		case user < used:
			t.Errorf("%v uses %s of %s, which is in a later layer", from, name.Name, to.Filename)
		case user == used && layers[user] == rules && from.Filename != to.Filename:
			t.Errorf("%v uses %s of %s, which is another rule", from, name.Name, to.Filename)
		}
	}
	if found < 5000 {
		t.Errorf("only %d uses were found", found)
	}
}

// layerName returns the name by which layers contains a file.
func layerName(path string) string { return strings.TrimSuffix(filepath.Base(path), ".go") }

// noPackages is an importer that returns empty packages.
type noPackages struct{}

func (noPackages) Import(path string) (*types.Package, error) {
	p := types.NewPackage(path, filepath.Base(path))
	p.MarkComplete()
	return p, nil
}
