package main

import (
	"net"
	"testing"

	"github.com/memberlist/memberlist"
)

func TestOnlyRemoteSeedsOpenPorts(t *testing.T) {
	for _, c := range []struct {
		seeds      []string
		bind, http string
	}{
		{nil, "127.0.0.1", "127.0.0.1:8080"},
		{[]string{"127.0.0.1", "127.0.0.1:7947", ""}, "127.0.0.1", "127.0.0.1:8080"},
		{[]string{" a/localhost:7946, b/LOCALHOST;127.0.0.1,"}, "127.0.0.1", "127.0.0.1:8080"},
		{[]string{"localhost.:7946"}, "127.0.0.1", "127.0.0.1:8080"},
		{[]string{"0.0.0.0:7946", ":7947"}, "127.0.0.1", "127.0.0.1:8080"},
		{[]string{"::1", "[::1]", "[::1]:7947"}, "::1", "127.0.0.1:8080"},
		{[]string{"10.0.0.1", "10.0.0.2"}, "0.0.0.0", ":8080"},
		{[]string{"10.0.0.2,a/127.0.0.1"}, "0.0.0.0", ":8080"},
		{[]string{"[::1]:7946", "[2001:db8::1]:7946"}, "0.0.0.0", ":8080"},
		{[]string{"kv.example"}, "0.0.0.0", ":8080"},
	} {
		if bind := defaultBind("", c.seeds); bind != c.bind || defaultHTTP(bind) != c.http {
			t.Errorf("seeds %q: gossip on %s and HTTP on %s, want %s and %s", c.seeds, bind, defaultHTTP(bind), c.bind, c.http)
		}
	}
}

// A published port does not lead to the container's loopback address.
func TestAdvertisedAddressOpensPorts(t *testing.T) {
	for advertised, want := range map[string]string{"192.0.2.1": "0.0.0.0", "2001:db8::1": "0.0.0.0", "127.0.0.1": "127.0.0.1"} {
		if got := defaultBind(advertised, nil); got != want {
			t.Errorf("-advertise %s: gossip on %s, want %s", advertised, got, want)
		}
	}
}

func TestURLHasReachableHost(t *testing.T) {
	for _, c := range []struct{ listening, advertised, want string }{
		{"::", "10.0.0.2", "http://10.0.0.2:8080"},
		{"0.0.0.0", "2001:db8::2", "http://[2001:db8::2]:8080"},
		{"192.0.2.2", "10.0.0.2", "http://192.0.2.2:8080"},
	} {
		meta := announcedURL(&net.TCPAddr{IP: net.ParseIP(c.listening), Port: 8080})
		if got := urlOf(&memberlist.Node{Addr: net.ParseIP(c.advertised), Meta: []byte(meta)}); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
