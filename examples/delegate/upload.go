package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	// maxValue is the length of a value that fills the map: JSON holds it in base64.
	maxValue = maxSize / 4 * 3
	// maxUploading limits the bytes that open requests have uploaded. It is several
	// times what the map could accept.
	maxUploading = 4 * maxSize
	// smallBody is the length up to which a body is exempt from maxUploading, so
	// that stalled uploads do not block ordinary writes.
	smallBody = 64 << 10
	// uploadTimeout ends a stalled upload, which holds a part of maxUploading.
	uploadTimeout = 2 * time.Minute
)

var (
	errValueTooLarge = fmt.Errorf("%w: a value must be smaller than %d MiB", errTooLarge, maxValue>>20)
	errManyUploads   = errors.New("too many large uploads are in progress")
)

// readBody returns a request's body, unless that can never fit into the map. If the
// declared length shows that, it reads nothing. A chunked upload declares none.
func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	if r.ContentLength >= maxValue {
		return nil, errValueTooLarge
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxValue))
	if errors.As(err, new(*http.MaxBytesError)) {
		return nil, errValueTooLarge
	}
	return body, err
}

// limitUploads bounds the memory of concurrent requests: beyond maxUploading,
// reading a body fails with errManyUploads.
func limitUploads(next http.Handler) http.Handler {
	var total atomic.Int64
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := &upload{ReadCloser: r.Body, total: &total}
		defer func() { total.Add(-body.size) }()
		limited := *r // the server still needs the original
		limited.Body = body
		next.ServeHTTP(w, &limited)
	})
}

// An upload is a request body that counts the bytes that are read from it.
type upload struct {
	io.ReadCloser
	size  int64
	total *atomic.Int64 // the sum of size over all open requests
}

func (u *upload) Read(p []byte) (int, error) {
	n, err := u.ReadCloser.Read(p)
	u.size += int64(n)
	total := u.total.Add(int64(n))
	if total > maxUploading && u.size > smallBody {
		return n, errManyUploads
	}
	return n, err
}
