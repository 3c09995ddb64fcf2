package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/memberlist/memberlist/internal/test/vectors"
)

// maxInput is the maximum size of an input: the payload of one datagram.
const maxInput = 65507

// Corpus holds the inputs before mutation.
type Corpus struct {
	Packets [][]byte
	Streams [][]byte
}

// Load reads the test vectors and the fuzzing corpora from root, which is a
// checkout of this module. It also reads the fuzzing corpora in moreFolders,
// for example in the cache of the go command.
func Load(root string, moreFolders ...string) (*Corpus, error) {
	c := new(Corpus)
	files, err := filepath.Glob(filepath.Join(root, "testdata", "vectors", "*.json"))
	if err != nil || len(files) == 0 {
		return nil, fmt.Errorf("no vectors in %s (%w)", root, err)
	}
	for _, file := range files {
		all, err := vectors.Read(file)
		if err != nil {
			return nil, err
		}
		for _, v := range all {
			b, _ := v.Bytes()
			c.add(v.Kind == "stream", b)
		}
	}
	for _, dir := range append(moreFolders, root) {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			// The inputs for a fuzz target are in a folder with its
			// name, such as FuzzStream.
			if err != nil || d.IsDir() || !strings.HasPrefix(filepath.Base(filepath.Dir(path)), "Fuzz") {
				return err
			}
			return c.addFuzzInput(path)
		})
		if err != nil {
			return nil, err
		}
	}
	return c, nil
}

// addFuzzInput adds an input from a fuzzing corpus. The file has one line per
// argument of the fuzz target. The first argument of type []byte is the input.
func (c *Corpus) addFuzzInput(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(text)) {
		quoted, ok := strings.CutPrefix(strings.TrimSpace(line), "[]byte(")
		if !ok {
			continue
		}
		b, err := strconv.Unquote(strings.TrimSuffix(quoted, ")"))
		if err != nil {
			return err
		}
		target := filepath.Base(filepath.Dir(file))
		if strings.HasPrefix(target, "FuzzIngest") || strings.HasPrefix(target, "FuzzServe") {
			b = b[min(1, len(b)):] // the first byte selects the node's configuration
		}
		c.add(strings.Contains(target, "Stream"), []byte(b))
		break
	}
	return nil
}

// add adds an input for a stream or a packet. It ignores empty inputs and those
// over maxInput.
func (c *Corpus) add(stream bool, b []byte) {
	switch {
	case len(b) == 0 || len(b) > maxInput:
	case stream:
		c.Streams = append(c.Streams, b)
	default:
		c.Packets = append(c.Packets, b)
	}
}
