package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/memberlist/memberlist"
)

// passwordPart matches the parts of the passwords in these tests.
var passwordPart = regexp.MustCompile(`(?i)Xq7|Zw9|:12\b`)

// stubDatabase lets the host "db" be a server with a handler. Its other ports
// refuse connections, and no other host exists. The errors quote the address,
// like those of package net.
func stubDatabase(t *testing.T, handler http.HandlerFunc) {
	server := httptest.NewServer(handler)
	transport := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		switch host, port, _ := net.SplitHostPort(addr); {
		case host != "db":
			return nil, fmt.Errorf("dial %s: %w", addr, &net.DNSError{Name: host, Err: "no such host"})
		case port != "80":
			return nil, fmt.Errorf("dial %s: %w", addr, syscall.ECONNREFUSED)
		}
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	}}
	http.DefaultClient.Transport = transport
	t.Cleanup(func() {
		http.DefaultClient.Transport = nil
		server.Close()
	})
}

// The errors of the database reach the log, /ready and the public port.
func TestDatabaseErrorsHidePassword(t *testing.T) {
	stubDatabase(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", map[string]string{
			"/loop/":    "http://ops:Xq7@db/loop/",
			"/invalid/": "http://ops:Xq7/Zw9@db/",
			"/port/":    "http://ops:12/Zw9@db/",
		}[r.URL.Path])
		w.WriteHeader(http.StatusFound)
	})
	for url, cause := range map[string]string{
		"http://ops:Xq7%2FZw9@db:5984": "no response",
		"http://ops:Xq7@Zw9@other":     "no response",

		"ops:Xq7@db":            "http://",
		"http:/ops:Xq7@db":      "http://",
		"htp://ops:Xq7@db":      "http://",
		"http://ops:Xq7":        "http://",
		"http://ops:Xq7/Zw9@db": "percent-encode",
		"http://ops:Xq7%Zw9@db": "percent-encode",
		"http://ops:Xq7 Zw9@db": "percent-encode",

		// A part of the password is parsed as the port or the host.
		"http://ops:12/Zw9@db":    "percent-encode",
		"http://ops:12?Zw9@db":    "percent-encode",
		"http://ops:12#Zw9@db":    "percent-encode",
		"http://ops:/Zw9@db":      "percent-encode",
		"http://ops:Xq7@Zw9/x@db": "no response",

		"http://ops:Xq7@db/loop":    "no response",
		"http://ops:Xq7@db/invalid": "no response",
		"http://ops:Xq7@db/port":    "no response",
	} {
		got := fmt.Sprint(database{url}.ping(t.Context()))
		if passwordPart.MatchString(got) || !strings.Contains(got, cause) {
			t.Errorf("%s: got %q, want %q and no part of the password", url, got, cause)
		}
	}
}

func TestDatabaseURLMayHaveAtSigns(t *testing.T) {
	stubDatabase(t, func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		fmt.Fprint(w, password, " ", r.URL.Path)
	})
	got, err := database{"HTTP://ops:a@b%2F@db/@team/"}.query(t.Context(), "c@d")
	if want := "a@b/ /@team/c@d"; got != want || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

// The node would log the URL as a seed that it cannot use.
func TestMisplacedDatabaseIsRefused(t *testing.T) {
	const url = "http://ops:Xq7@db"
	for _, misplaced := range [][]string{{"-database", url}, {"--database", url}, {"-database=" + url}} {
		s := settings{conf: memberlist.DefaultLANConfig()}
		if err := s.parse(append([]string{"a"}, misplaced...)); err != errFlagAfterSeed {
			t.Errorf("%q: got %v", misplaced, err)
		}
	}
}
