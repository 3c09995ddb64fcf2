package join

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/miekg/dns"

	"github.com/memberlist/memberlist/internal/util/text"
)

// nameServers is the content of a resolv.conf (resolv.conf(5)).
type nameServers struct {
	addrs  []string                   // "ip:port"
	expand func(host string) []string // the absolute names to look up for a host, in this order
}

// readConfig reads the resolv.conf at path. This is the only use of miekg/dns.
func readConfig(path string) (nameServers, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nameServers{}, err
	}
	decoded, err := text.Decode(content) // without a byte order mark, which would hide the first line
	if err != nil {
		return nameServers{}, fmt.Errorf("%s: %w", path, err)
	}
	config, err := dns.ClientConfigFromReader(strings.NewReader(strings.Join(text.Lines(decoded), "\n")))
	if err != nil {
		return nameServers{}, fmt.Errorf("%s: %w", path, err)
	}
	if len(config.Servers) == 0 {
		return nameServers{}, fmt.Errorf("%s: no name server", path)
	}
	servers := nameServers{expand: config.NameList}
	for _, server := range config.Servers {
		if _, err := netip.ParseAddrPort(server); err != nil {
			server = net.JoinHostPort(server, config.Port)
		}
		servers.addrs = append(servers.addrs, server)
	}
	return servers, nil
}
