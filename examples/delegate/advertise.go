package main

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/memberlist/memberlist"
)

// setAdvertised sets the advertised address from a text of the form IP[:port].
// Without a port, the node advertises the port on which it listens.
func setAdvertised(conf *memberlist.Config, text string) error {
	host, portText, err := net.SplitHostPort(text)
	if err != nil { // there is no port
		host, portText = strings.Trim(text, "[]"), "0"
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return fmt.Errorf("%q is not an IP address", host)
	}
	if ip.IsUnspecified() || ip.IsMulticast() {
		return fmt.Errorf("%v is not the address of one host", ip)
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return fmt.Errorf("the port %q is not a number up to 65535", portText)
	}
	conf.AdvertiseAddr, conf.AdvertisePort = ip.String(), int(port)
	return nil
}
