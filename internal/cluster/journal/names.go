package journal

import (
	"errors"
	"slices"
)

// nameFile is the file with the names of maps. It grows until prune is called.
type nameFile struct {
	file   recordFile
	all    []string        // in the order in which they were added
	known  map[string]bool // the names in all
	stored int             // the number of names in all that the file has
	needed map[string]bool // those that prune keeps; nil unless mark was called

	needsFloors bool // the file shall have FloorsVersion
}

func newNameFile(d dir) nameFile {
	return nameFile{file: recordFile{dir: d, name: "names", version: Version, newest: FloorsVersion}, known: make(map[string]bool)}
}

// load reads the file. Without data, its names mean nothing, and it is
// replaced.
func (n *nameFile) load(hasData bool) error {
	if !hasData {
		_ = n.file.load(func([]byte) error { return nil })
		n.file.complete, n.file.version = false, Version
		return nil
	}
	err := n.file.load(func(name []byte) error {
		n.add([]string{string(name)})
		return nil
	})
	n.stored, n.needsFloors = len(n.all), n.file.version == FloorsVersion
	return err
}

// add adds the names that are new. save stores them.
func (n *nameFile) add(names []string) {
	for _, name := range names {
		if n.needed != nil {
			n.needed[name] = true
		}
		if !n.known[name] {
			n.known[name] = true
			n.all = append(n.all, name)
		}
	}
}

// mark records the names that a new data file needs, beside those that are added
// from now on.
func (n *nameFile) mark(names []string) {
	n.needed = make(map[string]bool, len(names))
	for _, name := range names {
		n.needed[name] = true
	}
}

// prune removes the other names, once that file has replaced the previous one. After
// an error, the file of the names has its previous or its new content.
func (n *nameFile) prune() error {
	needed := slices.DeleteFunc(slices.Clone(n.all), func(name string) bool { return !n.needed[name] })
	n.needed = nil
	if len(needed) == len(n.all) {
		return nil
	}
	n.all, n.known = nil, make(map[string]bool)
	n.add(needed)
	if err := n.rewrite(); err != nil {
		n.stored = 0 // save appends them all again
		return err
	}
	n.stored = len(n.all)
	return nil
}

// rewrite replaces the file.
func (n *nameFile) rewrite() error {
	all := slices.Values(nameRecords(n.all))
	return n.file.rewrite(n.version(), fileSize(all), all, func() ([][]byte, error) { return nil, nil })
}

// version returns the one that the file shall have.
func (n *nameFile) version() int {
	if n.needsFloors {
		return FloorsVersion
	}
	return Version
}

// detectLoss makes the next call of save write the file again if it is lost.
func (n *nameFile) detectLoss() error {
	file, err := n.file.open()
	switch {
	case err == nil:
		_ = file.Close()
	case errors.Is(err, errIncomplete):
		n.stored, err = 0, nil
	}
	return err
}

// save stores the names that the file lacks, and its version.
func (n *nameFile) save() (err error) {
	switch {
	case n.file.version != n.version():
		err = errIncomplete
	case n.stored < len(n.all):
		err = n.file.append(nameRecords(n.all[n.stored:]))
	}
	if errors.Is(err, errIncomplete) {
		err = n.rewrite()
	}
	if err == nil {
		n.stored = len(n.all)
	}
	return err
}

func nameRecords(names []string) (records [][]byte) {
	for _, name := range names {
		records = append(records, []byte(name))
	}
	return records
}
