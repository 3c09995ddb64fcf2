package main

import (
	"strings"
	"testing"

	"github.com/memberlist/memberlist"
)

func TestAdvertisedAddress(t *testing.T) {
	for _, c := range []struct {
		text, addr string
		port       int // 0 selects the value of -port; the default would be 7946
	}{
		{"192.0.2.1", "192.0.2.1", 0},
		{"192.0.2.1:17946", "192.0.2.1", 17946},
		{"2001:db8::1", "2001:db8::1", 0},
		{"[2001:db8::1]", "2001:db8::1", 0},
		{"[2001:db8::1]:17946", "2001:db8::1", 17946},
	} {
		conf := memberlist.DefaultLANConfig()
		if err := setAdvertised(conf, c.text); err != nil || conf.AdvertiseAddr != c.addr || conf.AdvertisePort != c.port {
			t.Errorf("%+v: got %s, port %d, %v", c, conf.AdvertiseAddr, conf.AdvertisePort, err)
		}
	}
}

func TestBadAdvertisedAddress(t *testing.T) {
	for text, want := range map[string]string{
		"":                 `"" is not an IP address`,
		":7946":            `"" is not an IP address`,
		"web.example:7946": `"web.example" is not an IP address`,
		"0.0.0.0:7946":     "not the address of one host",
		"ff02::1":          "not the address of one host",
		"192.0.2.1:":       `the port ""`,
		"192.0.2.1:65536":  `the port "65536"`,
		"192.0.2.1:80/udp": `the port "80/udp"`,
	} {
		if err := setAdvertised(memberlist.DefaultLANConfig(), text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}
