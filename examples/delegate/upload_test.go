package main

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/memberlisttest"
)

// putBody serves a PUT, and returns its status.
func putBody(api http.Handler, body io.Reader) int {
	w := httptest.NewRecorder()
	api.ServeHTTP(w, httptest.NewRequest("PUT", "/kv/k", body))
	return w.Code
}

func TestOversizedUploadIsNotRead(t *testing.T) {
	value := make([]byte, 7<<20)
	synctest.Test(t, func(t *testing.T) {
		s := startMember(t, memberlisttest.NewNetwork(t), "new")
		for name, api := range map[string]http.Handler{"ready": s.handler(), "not ready": whenReady(s.list, s.handler())} {
			body := bytes.NewReader(value)
			status := putBody(api, body)
			if read := len(value) - body.Len(); status != http.StatusRequestEntityTooLarge || read > 0 {
				t.Errorf("%s, with a length: status %d after %d bytes", name, status, read)
			}
			body.Reset(value)
			status = putBody(api, io.MultiReader(body)) // hides the length
			if read := len(value) - body.Len(); status != http.StatusRequestEntityTooLarge || read > maxValue+1 {
				t.Errorf("%s, chunked: status %d after %d bytes", name, status, read)
			}
		}
	})
}

// The key and the version count, too, so the largest value is a little below maxValue.
func TestLargestValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startMember(t, memberlisttest.NewNetwork(t), "a")
		value := string(make([]byte, maxValue-1))
		request(t, s, "PUT /kv/k", value, http.StatusRequestEntityTooLarge)
		request(t, s, "PUT /kv/k", value[100:], http.StatusNoContent)
		request(t, s, "PUT /kv/k", value, http.StatusRequestEntityTooLarge)
	})
}

func TestConcurrentUploadsAreBounded(t *testing.T) {
	value := make([]byte, 1<<20)
	synctest.Test(t, func(t *testing.T) {
		api := limitUploads(startMember(t, memberlisttest.NewNetwork(t), "a").handler())
		rest, clients := io.Pipe()
		stall := func() { go putBody(api, io.MultiReader(bytes.NewReader(value), rest)) }
		want := func(when string, size, status int) {
			t.Helper()
			synctest.Wait()
			if got := putBody(api, bytes.NewReader(value[:size])); got != status {
				t.Errorf("%s: %d bytes get the status %d, want %d", when, size, got, status)
			}
		}
		for range maxUploading/len(value) - 1 {
			stall()
		}
		want("below the limit", len(value), http.StatusNoContent)
		stall()
		want("at the limit", smallBody+1, http.StatusServiceUnavailable)
		want("at the limit", smallBody, http.StatusNoContent)
		clients.CloseWithError(io.ErrUnexpectedEOF)
		want("after the clients have gone", len(value), http.StatusNoContent)
	})
}

func TestStalledUploadTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := make(pipeListener)
		handler := startMember(t, memberlisttest.NewNetwork(t), "a").handler()
		var serving sync.WaitGroup
		serving.Go(func() { serve(t.Context(), listener, handler) })
		t.Cleanup(serving.Wait) // the server's Shutdown may sleep, and time stops when the test ends
		client, server := net.Pipe()
		defer client.Close()
		listener <- server
		began := time.Now()
		client.SetDeadline(began.Add(2 * uploadTimeout))
		io.WriteString(client, "PUT /kv/k HTTP/1.1\r\nHost: a\r\nContent-Length: 8\r\n\r\nhalf")
		response, err := io.ReadAll(client)
		if took := time.Since(began); err != nil || took < uploadTimeout || !bytes.HasPrefix(response, []byte("HTTP/1.1 400")) {
			t.Errorf("after %v, the response is %q: %v", took, response, err)
		}
	})
}

// A pipeListener accepts the connections that a test sends to it.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error   { close(l); return nil }
func (l pipeListener) Addr() net.Addr { return new(net.TCPAddr) }
