package main

import (
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/memberlist/memberlist"
)

// defaultBind returns the IP address for gossip: all addresses if a seed or the
// advertised address, which may be empty, can be on another host. Otherwise it
// returns loopback, which the network cannot reach.
func defaultBind(advertised string, seeds []string) string {
	bind := "127.0.0.1"
	isSeparator := func(r rune) bool { return strings.ContainsRune(",; \t\r\n", r) }
	for seed := range strings.FieldsFuncSeq(advertised+","+strings.Join(seeds, ","), isSeparator) {
		host := hostOf(seed)
		switch ip := net.ParseIP(host); {
		case ip.Equal(net.IPv6loopback):
			bind = "::1"
		case ip.IsLoopback(), ip.IsUnspecified(), host == "", strings.EqualFold(strings.TrimSuffix(host, "."), "localhost"):
		default:
			return "0.0.0.0"
		}
	}
	return bind
}

// hostOf returns the host of a seed, which has the form [name/]host[:port].
func hostOf(seed string) string {
	seed = seed[strings.LastIndex(seed, "/")+1:]
	if host, _, err := net.SplitHostPort(seed); err == nil {
		return host
	}
	return strings.Trim(seed, "[]")
}

// defaultHTTP returns the address of the HTTP API. It is open to the network only
// if gossip uses all addresses, too.
func defaultHTTP(bind string) string {
	if net.ParseIP(hostOf(bind)).IsUnspecified() {
		return ":8080"
	}
	return "127.0.0.1:8080"
}

// announcedURL returns the URL that a member puts into its metadata. If it
// listens on all addresses, the URL has no host: the node chooses the address
// that it advertises, and may change it.
func announcedURL(listening *net.TCPAddr) string {
	if listening.IP.IsUnspecified() {
		return fmt.Sprint("http://:", listening.Port)
	}
	return "http://" + listening.String()
}

// urlOf returns the URL of a member's HTTP API: the announced one, by default
// with the member's advertised address.
func urlOf(m *memberlist.Node) string {
	u, err := url.Parse(string(m.Meta))
	if err != nil || u.Hostname() != "" {
		return string(m.Meta)
	}
	u.Host = net.JoinHostPort(m.Addr.String(), u.Port())
	return u.String()
}
