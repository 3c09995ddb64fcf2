package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/join"
	"github.com/memberlist/memberlist/tcptransport"
)

// tlsFiles are the names of the PEM files for a cluster that uses package
// tcptransport with TLS. They may be used for a status page with HTTPS, too.
type tlsFiles struct{ ca, cert, key string }

// given reports whether any file was given.
func (f *tlsFiles) given() bool { return f.ca != "" || f.cert != "" || f.key != "" }

// useTransport makes the program connect like a member whose transport is that
// of package tcptransport. The returned function closes the transport.
func (r *request) useTransport() (closeIt func(), err error) {
	if f := r.tls; f.given() && (f.ca == "" || f.cert == "" || f.key == "") {
		return nil, errors.New("TLS needs all of -tls-ca, -tls-cert and -tls-key, because members verify each other")
	}
	t, err := tcptransport.New(tcptransport.Config{
		BindAddr: "127.0.0.1", CAFile: r.tls.ca, CertFile: r.tls.cert, KeyFile: r.tls.key, Slog: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	r.conf.Transport = t
	return func() { _ = t.Shutdown() }, nil
}

// fetch returns the members that a node knows. If that fails, the error says
// which flag is probably missing.
func (r *request) fetch(ctx context.Context) ([]*memberlist.Node, error) {
	nodes, err := memberlist.FetchMembers(ctx, r.conf, r.args[0])
	if err == nil || ctx.Err() != nil {
		return nodes, err
	}
	if hint := r.hint(ctx, err); hint != "" {
		err = fmt.Errorf("%w\n%s", err, hint)
	}
	return nil, err
}

// hint explains why a node has not answered a request, or returns "". It may
// connect to the node again, to find out which protocol it speaks.
func (r *request) hint(ctx context.Context, failed error) string {
	var netErr net.Error
	var address *memberlist.AddressError
	text := failed.Error()
	switch {
	case errors.As(failed, &address), errors.As(failed, new(*net.DNSError)), strings.Contains(text, "refused"):
		return ""
	case strings.Contains(text, "no keys configured"):
		return "The cluster is encrypted: add -key-file FILE."
	case strings.Contains(text, "no installed key"):
		return "The cluster uses another key than those in the file of -key-file."
	case r.conf.Transport != nil:
		return ""
	}
	target, err := join.ParseTarget(r.args[0], uint16(r.conf.BindPort))
	if err != nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, min(r.timeout, 2*time.Second))
	defer cancel()
	addr := net.JoinHostPort(target.Host, strconv.Itoa(int(target.Port)))
	switch {
	case speaksHTTP(ctx, addr):
		return fmt.Sprintf("%s is an HTTP server. If it serves a status page, pass the URL of the page: http://%s/…", addr, addr)
	case speaksTLS(ctx, addr):
		return "The node uses TLS: add -tls-ca FILE, -tls-cert FILE and -tls-key FILE."
	}
	if errors.As(failed, &netErr) && netErr.Timeout() {
		return ""
	}
	var missing []string
	if r.conf.Keyring == nil {
		missing = append(missing, "-key-file FILE, if the cluster is encrypted")
	}
	if r.conf.Label == "" {
		missing = append(missing, "-label LABEL, if it has a label")
	}
	if len(missing) == 0 {
		return "Do the key and the label belong to this cluster?"
	}
	return "Perhaps a flag is missing: " + strings.Join(missing, "; ") + "."
}

// speaksHTTP reports whether there is an HTTP server at an address.
func speaksHTTP(ctx context.Context, addr string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, "http://"+addr+"/", nil)
	if err != nil {
		return false
	}
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := client.Do(req)
	if err == nil {
		resp.Body.Close()
	}
	return err == nil
}

// speaksTLS reports whether there is a TLS server at an address. It does not
// verify the server, because it sends nothing to it.
func speaksTLS(ctx context.Context, addr string) bool {
	conn, err := (&tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}).DialContext(ctx, "tcp", addr)
	if err == nil {
		conn.Close()
	}
	var alert tls.AlertError
	return err == nil || errors.As(err, &alert)
}

// isURL reports whether an argument is the URL of a status page, with or without
// "http://". The address of a node has at most one slash, between name and host.
func isURL(arg string) bool {
	return strings.Count(arg, "/") > 1 || strings.HasSuffix(arg, "/")
}

// get requests a route of a status page, such as "explain?member=b". The
// address of the page may lack "http://".
func (r *request) get(ctx context.Context, page, route string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	if !strings.Contains(page, "://") {
		page = "http://" + page
	}
	client, err := r.httpClient()
	if err != nil {
		return nil, err
	}
	url := strings.TrimRight(page, "/") + "/" + route
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		if strings.Contains(err.Error(), "malformed HTTP") || errors.Is(err, io.EOF) {
			err = fmt.Errorf("%w\nThis is no HTTP server. Pass the address of the status page of a node, not that of the node", err)
		}
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxPage))
	if err == nil && resp.StatusCode != http.StatusOK {
		text, _, _ := strings.Cut(strings.TrimSpace(string(body)), "\n")
		err = fmt.Errorf("%s: %s: %.200s\nIs the path that of the status page? Programs often use /debug/members/", url, resp.Status, text)
	}
	return body, err
}

// maxPage is the maximum number of bytes that are read from a status page.
const maxPage = 64 << 20

// httpClient returns a client that uses the TLS files, if they were given.
func (r *request) httpClient() (*http.Client, error) {
	if !r.tls.given() {
		return http.DefaultClient, nil
	}
	conf := new(tls.Config)
	if r.tls.ca != "" {
		text, err := os.ReadFile(r.tls.ca)
		if err != nil {
			return nil, err
		}
		conf.RootCAs = x509.NewCertPool()
		if !conf.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s contains no certificate", r.tls.ca)
		}
	}
	if r.tls.cert != "" || r.tls.key != "" {
		cert, err := tls.LoadX509KeyPair(r.tls.cert, r.tls.key)
		if err != nil {
			return nil, err
		}
		conf.Certificates = []tls.Certificate{cert}
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: conf}}, nil
}
