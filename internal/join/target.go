package join

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"unicode"
)

// maxHostLen is the maximum length of a host name (RFC 1035). IP addresses are
// shorter.
const maxHostLen = 255

// AddressError is the error for an invalid address.
type AddressError struct {
	Text   string // the invalid address
	Reason string
}

// Error returns the text and the reason.
func (e *AddressError) Error() string {
	return fmt.Sprintf("address %q: %s", e.Text, e.Reason)
}

// Target is a parsed address of the form "[name/]host[:port]".
type Target struct {
	Name string // the expected node name; empty: any name
	Host string // a host name, or an IP address without brackets
	Port uint16
}

// SplitList returns the addresses in texts, without empty ones and surrounding
// spaces. A text can contain several addresses with commas, semicolons or line
// ends between them.
func SplitList(texts []string) []string {
	addrs := make([]string, 0, len(texts))
	for _, text := range texts {
		parts := []string{text}
		if _, err := ParseTarget(text, 1); err != nil { // otherwise, a separator belongs to the name before the slash
			parts = strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(",;\r\n", r) })
		}
		for _, part := range parts {
			if part = strings.TrimSpace(part); part != "" {
				addrs = append(addrs, part)
			}
		}
	}
	return addrs
}

// ParseTarget parses an address of the form "[name/]host[:port]". An IPv6
// address with a port must be in brackets (RFC 5952, section 6). port is used if
// the text has none.
// Spaces around the text are ignored.
func ParseTarget(text string, port uint16) (Target, error) {
	refuse := func(reason string) (Target, error) {
		return Target{}, &AddressError{Text: text, Reason: reason}
	}
	name, hostPort, hasName := strings.Cut(strings.TrimSpace(text), "/")
	if !hasName {
		name, hostPort = "", name
	} else if reason := checkSlash(name, hostPort); reason != "" {
		return refuse(reason)
	}
	host, digits, hasPort, ok := cutPort(hostPort)
	if !ok && strings.ContainsAny(hostPort, separators) {
		return refuse(severalAddresses)
	}
	if !ok {
		return refuse("it is neither host, host:port nor an IPv6 address (an IPv6 address with a port must be in brackets)")
	}
	if reason := checkHost(host); reason != "" {
		return refuse(reason)
	}
	if hasPort {
		n, err := strconv.ParseUint(digits, 10, 16)
		if err != nil || n == 0 {
			return refuse("the port is not a number between 1 and 65535")
		}
		port = uint16(n)
	}
	return Target{Name: name, Host: host, Port: port}, nil
}

// checkSlash returns why an address with a slash is invalid, or "". before and
// after are the parts before and after the first slash.
func checkSlash(before, after string) string {
	_, notIP := netip.ParseAddr(before)
	_, notNumber := strconv.Atoi(after)
	switch {
	case strings.HasSuffix(before, ":") && strings.HasPrefix(after, "/"):
		return "it is a URL: omit the scheme " + before + "// and any path"
	case before == "":
		return "the name before the slash is empty"
	case after == "":
		return "nothing follows the slash: omit the slash"
	case notIP == nil && notNumber == nil:
		return "it is a network: omit the prefix length /" + after
	}
	return ""
}

// severalAddresses is why a text is refused that contains one of the separators.
const (
	separators       = ",; "
	severalAddresses = "it contains several addresses: write commas between them, and only one where no list is expected"
)

// checkHost returns why a host name or IP address is invalid, or "".
func checkHost(host string) string {
	if ip, err := netip.ParseAddr(host); err == nil {
		if strings.ContainsAny(ip.Zone(), "[]") {
			return "the zone of the IPv6 address contains a bracket"
		}
		return ""
	}
	switch {
	case host == "":
		return "the host is empty"
	case len(host) > maxHostLen:
		return "the host name is too long"
	case strings.Trim(host, "0123456789") == "":
		return "it is only a number: write host:port"
	case strings.Trim(host, "0123456789.") == "":
		return "the host is not a valid IPv4 address"
	}
	for _, r := range host {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '-', r == '_', r == '.':
		case strings.ContainsRune(separators, r):
			return severalAddresses
		case r > unicode.MaxASCII:
			return fmt.Sprintf("the host name contains the character %+q (%U): it may contain only ASCII letters, digits, hyphens, dots and underscores", r, r)
		default:
			return fmt.Sprintf("the host name contains the character %q", r)
		}
	}
	return ""
}

// cutPort separates host and port. hasPort reports whether there is a port. ok
// is false if the text is invalid or ambiguous.
func cutPort(hostPort string) (host, port string, hasPort, ok bool) {
	if inner, bracketed := strings.CutPrefix(hostPort, "["); bracketed {
		host, rest, closed := strings.Cut(inner, "]")
		port, hasPort = strings.CutPrefix(rest, ":")
		return host, port, hasPort, closed && (rest == "" || hasPort)
	}
	switch strings.Count(hostPort, ":") {
	case 0:
		return hostPort, "", false, true
	case 1:
		host, port, _ = strings.Cut(hostPort, ":")
		return host, port, true, true
	default:
		_, err := netip.ParseAddr(hostPort)
		return hostPort, "", false, err == nil
	}
}
