package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/memberlist/memberlist/internal/util/text"
)

// newKeySize selects AES-256.
const newKeySize = 32

// keygen creates a random key, in base64. It prints the key, or stores it in
// the file that its argument names.
func keygen(_ context.Context, r *request) error {
	key := make([]byte, newKeySize)
	_, _ = rand.Read(key) // never returns an error
	encoded := base64.StdEncoding.EncodeToString(key)
	if len(r.args) > 0 {
		return r.storeKey(r.args[0], encoded)
	}
	if r.json {
		return printJSON(r.out, map[string]string{"key": encoded})
	}
	_, err := fmt.Fprintln(r.out, encoded)
	return err
}

// storeKey creates a file with a key, which only its owner can read.
func (r *request) storeKey(name, key string) error {
	file, err := os.OpenFile(text.Path(name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return withHint(err, "It may hold a key that is in use, so it is not replaced.")
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(file, key)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	if r.json {
		return printJSON(r.out, map[string]string{"file": file.Name()})
	}
	return nil
}
