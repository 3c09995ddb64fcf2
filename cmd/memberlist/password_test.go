package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/status"
)

// passwordPart matches the parts of the passwords in these tests.
var passwordPart = regexp.MustCompile(`(?i)Xq|Zw|:12\b`)

// unencodedPasswords make a URL invalid, or begin with what is parsed as a port.
var unencodedPasswords = []string{
	"Xq7/Zw9", "Xq7#Zw9", "Xq7?Zw9", "Xq7%Zw9", "Xq7 Zw9", "Xq7[Zw9]", "Xq7://Zw9", "Xq7:Zw9/", "Xq7\"Zw9", "Xq7\nZw9",
	"12/Zw9", "12#Zw9", "12?Zw9", "/Zw9", "#Zw9", "?Zw9", "99999/Zw9", "12/Xq7@Zw9", strings.Repeat("Xq7/", 100),
}

// failureOf returns all that a failing command prints, and checks that it has no
// part of a password.
func failureOf(t *testing.T, args ...string) string {
	t.Helper()
	var out strings.Builder
	err := run(t.Context(), args, &out, &out)
	printed := out.String() + fmt.Sprint(err)
	if err == nil || passwordPart.MatchString(printed) {
		t.Errorf("%q succeeds, or prints a part of the password: %s", args, printed)
	}
	return printed
}

// Such a URL is refused before any host is dialed.
func TestUnencodedPasswordIsRefused(t *testing.T) {
	for _, password := range unencodedPasswords {
		for _, form := range []string{"http://ops:%s@127.0.0.1:1/debug/members/", "HTTPS://ops:%s@localhost", "ops:%s@127.0.0.1:1", "ops:%s@localhost/members"} {
			url := fmt.Sprintf(form, password)
			for _, args := range [][]string{{"members", url}, {"watch", url}, {"problems", url}, {"ready", url}, {"explain", url, "a"}} {
				if got := failureOf(t, args...); !strings.HasPrefix(got, "the URL of the page is invalid: percent-encode its password") {
					t.Errorf("%q: the error does not name the cause: %s", args, got)
				}
			}
		}
	}
}

func TestMisplacedURLHidesPassword(t *testing.T) {
	const node = "127.0.0.1:1"
	for _, password := range append([]string{"Xq7Zw9", "Xq7@Zw9", "Xq7:Zw9", "//Zw9"}, unencodedPasswords...) {
		for _, scheme := range []string{"", "http://", "htp://"} {
			url := scheme + "ops:" + password + "@" + node
			calls := [][]string{
				{url}, {"-url=" + url, "members"}, {"members", "-" + url}, {"members", node, url}, {"version", url},
				{"ping", url}, {"maps", url}, {"get", url, "m", "k"}, {"put", url, "m", "k", "v"}, {"delete", url, "m", "k"},
				{"remove", url, "a"}, {"keys", url}, {"keys", "-key-file", "f", node, url}, {"keys", "-key-file", "f", node, "use", "f", url},
				{"ready", "-timeout", url}, {"ready", "-json=" + url}, {"ready", "-label", url, "-label", "b"}, {"members", "-state", url, node},
			}
			if scheme != "" { // otherwise it may be a name
				calls = append(calls, []string{"keygen", url}, []string{"members", "-key-file", url, node}, []string{"ping", "a/" + node, url})
			}
			if scheme == "htp://" {
				calls = append(calls, []string{"members", url}, []string{"ready", url})
			}
			for _, args := range calls {
				failureOf(t, args...)
			}
		}
	}
	failureOf(t, "members", "http://ops:Xq7", "Zw9", "Zw9@"+node) // split by the shell
	failureOf(t, "explain", "http://ops:Xq7", "Zw9@"+node)
}

func TestFailedRequestHidesPassword(t *testing.T) {
	redirecting := func(location string) string {
		return serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Location", strings.ReplaceAll(location, "HOST", r.Host))
			w.WriteHeader(http.StatusFound)
		}))
	}
	quoting := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "cannot get "+r.RequestURI, http.StatusNotFound)
	}))
	stopped := httptest.NewServer(nil)
	closed := stopped.Listener.Addr().String()
	cases := map[string]struct{ url, want string }{
		"no server":         {"ops:Xq7@Zw9@" + closed + "/", "Nothing listens"},
		"relative redirect": {"ops:Xq7@" + redirecting("/again") + "/", "redirects"},
		"absolute redirect": {"ops:Xq7@" + redirecting("http://ops:Xq7@HOST/") + "/", "redirects"},
		"invalid redirect":  {"ops:Xq7@" + redirecting("http://ops:Xq7/Zw9@HOST/") + "/", "invalid URL"},
		// In the URLs below, the address that is dialed may be a part of a password.
		"ambiguous, no server":  {closed + "/Zw9@host/", "Nothing listens"},
		"ambiguous, second @":   {"ops:Xq7@" + closed + "#Zw9@host/", "percent-encode"},
		"ambiguous, 404":        {quoting + "?Zw9@host/", "404 Not Found"},
		"ambiguous, redirect":   {redirecting("/Zw9") + "/Zw9@host/", "percent-encode"},
		"ambiguous, other data": {serve(t, answering("ok")) + "/Zw9@host/", "other data"},
	}
	stopped.Close() // only now, so that no other case gets its port
	for name, c := range cases {
		for _, command := range []string{"members", "ready"} {
			got := failureOf(t, command, c.url)
			if !strings.Contains(got, c.want) || strings.HasPrefix(name, "ambiguous") && strings.Contains(got, closed) {
				t.Errorf("%s, %s: got %s, want %q", name, command, got, c.want)
			}
		}
	}
}

func TestPasswordOfProxyIsHidden(t *testing.T) {
	stopped := httptest.NewServer(nil)
	stopped.Close()
	closed := stopped.Listener.Addr().String()
	p := &page{url: &url.URL{Scheme: "http", Host: closed}, timeout: time.Minute}
	p.addWays(&url.URL{Scheme: "http", User: url.UserPassword("ops", "Xq7"), Host: closed, Path: "/Zw9@proxy"}, nil)
	defer p.close()
	_, err := p.view(t.Context())
	if got := fmt.Sprint(err); passwordPart.MatchString(got) || !strings.Contains(got, "percent-encode") {
		t.Errorf("got %s", got)
	}
}

// The error quotes the name of an authority that has not signed the certificate
// although it has the issuer's name. mkcert puts user@host into such names.
func TestAtSignInAuthorityHidesNoCause(t *testing.T) {
	const authority = "dev ann@laptop"
	own, trusted := certificatesOf(t, authority), certificatesOf(t, authority)
	conf, err := own.config()
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(answering("ok"))
	server.TLS, server.Config.ErrorLog = conf, log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	got := failureOf(t, "members", "-tls-ca", trusted.ca, "https://ops:Xq7@"+server.Listener.Addr().String()+"/")
	if !strings.Contains(got, authority) || !strings.Contains(got, "add -tls-ca FILE") {
		t.Errorf("the error does not name the certificate: %s", got)
	}
}

// An @ need not end a password.
func TestHarmlessAtSignWorks(t *testing.T) {
	t.Parallel()
	node := startServing(t).Memberlist()
	host := serve(t, status.Handler(node))
	for _, url := range []string{
		host + "/@team/members/", "http://" + host + "/a@b/", host + "/?who=a@b", host + "?a@b", host + "/#a@b",
		"ops:Xq7@" + host + "/@team/", "ops:Xq7@Zw9@" + host + "/", "ops:Xq7%2FZw9@" + host + "/",
	} {
		if got := output(t, "members", url); !strings.Contains(got, "\na  ") {
			t.Errorf("members %s: %s", url, got)
		}
		if got := output(t, "ready", url); got != "ready\n" {
			t.Errorf("ready %s: %s", url, got)
		}
	}
	for _, url := range []string{"web/@team/", "web:80/a@b/", "[::1]/@team/", "ops:Xq7@web/@team/"} {
		if _, err := newPage(url, tlsFiles{}, defaultTimeout); err != nil {
			t.Errorf("%s: %v", url, err)
		}
	}
	if named := "shop:web@eu/10.0.0.7:7946"; isURL(named) {
		t.Errorf("%q is taken for a URL", named)
	}
	if err := (&request{near: "akka://shop@10.0.0.7:2552"}).validateNames(); err != nil {
		t.Errorf("a name without a password is refused: %v", err)
	}
}
