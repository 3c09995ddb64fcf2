package join

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// maxHostLen is the maximum length of a host name (RFC 1035, section 2.3.4).
	// IP addresses are shorter.
	maxHostLen = 255
	// maxNameLen is the maximum length of a node name, which must fit into a UDP
	// packet (RFC 768).
	maxNameLen = 65535
	// maxShown is the length after which Shorten cuts a text. It suffices for a
	// usual node name and host name.
	maxShown = 200
)

// Shorten returns the beginning of an address for an error or a log record. An
// invalid one may have any length.
func Shorten(text string) string {
	if len(text) <= maxShown {
		return text
	}
	return strings.ToValidUTF8(text[:maxShown], "") + "…"
}

// AddressError is the error for an invalid address.
type AddressError struct {
	Text   string // the invalid address
	Reason string
}

// Error returns the text and the reason.
func (e *AddressError) Error() string {
	return fmt.Sprintf("address %q: %s", Shorten(e.Text), e.Reason)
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
		parts := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ';' || r == '\r' || r == '\n' })
		if isOneBinaryName(text, parts) {
			addrs = append(addrs, trim(text))
			continue
		}
		if len(parts) > 1 && isOneName(text, parts) {
			parts = []string{text}
		}
		for _, part := range parts {
			if part = strings.TrimSpace(part); part != "" {
				addrs = append(addrs, part)
			}
		}
	}
	return addrs
}

// hasBinaryName reports whether text begins with a node name that is not text, such
// as the bytes of an ID. Its spaces and separators belong to the name.
func hasBinaryName(text string) bool {
	name := text[:max(0, strings.LastIndexByte(text, '/'))]
	isBinary := func(r rune) bool { return unicode.IsControl(r) && !strings.ContainsRune("\t\r\n", r) }
	return !utf8.ValidString(name) || strings.ContainsFunc(name, isBinary)
}

// isOneBinaryName reports whether text is a single address with a binary name. It is a
// list if a part before the last one ends with a slash and an address.
func isOneBinaryName(text string, parts []string) bool {
	return hasBinaryName(text) && !slices.ContainsFunc(parts[:len(parts)-1], func(part string) bool {
		t, reason := parseTarget(part, 1)
		return reason == "" && t.Name != ""
	})
}

// trim removes the spaces around an address, except those of a binary name.
func trim(text string) string {
	if hasBinaryName(text) {
		return strings.TrimRightFunc(text, unicode.IsSpace)
	}
	return strings.TrimSpace(text)
}

// isOneName reports whether the separators between the parts of text belong to
// a node name, as in "rack=1,slot=2/10.0.0.7". They do not if they are line
// ends, or if a part before the last one is "localhost" or an address with a
// dot, a colon or a slash. Another word may be a host name or a part of the name.
// It is taken as the latter, because programs pass any name before the address of
// a member.
func isOneName(text string, parts []string) bool {
	if _, reason := parseTarget(text, 1); reason != "" || strings.ContainsAny(strings.TrimSpace(text), "\r\n") {
		return false
	}
	return !slices.ContainsFunc(parts[:len(parts)-1], func(part string) bool {
		_, reason := parseTarget(part, 1)
		return strings.TrimSpace(part) == "localhost" || reason == "" && strings.ContainsAny(part, ".:/")
	})
}

// Check returns the valid addresses in a list, and the errors of the others.
func Check(addrs []string) (valid []string, invalid []*AddressError) {
	for _, text := range SplitList(addrs) {
		if _, reason := parseTarget(text, 1); reason != "" {
			invalid = append(invalid, &AddressError{Text: text, Reason: reason})
		} else {
			valid = append(valid, text)
		}
	}
	return valid, invalid
}

// ParseTarget parses an address of the form "[name/]host[:port]". The name ends
// at the last slash. An IPv6 address with a port must be in brackets (RFC 5952,
// section 6). port is used if the text has none. Spaces around the text are
// ignored. The error is an *AddressError.
func ParseTarget(text string, port uint16) (Target, error) {
	t, reason := parseTarget(text, port)
	if reason != "" {
		return Target{}, &AddressError{Text: text, Reason: reason}
	}
	return t, nil
}

// parseTarget is ParseTarget. It returns why the text is invalid, or "".
func parseTarget(text string, port uint16) (t Target, reason string) {
	hostPort := trim(text)
	if name, rest, ok := strings.CutLast(hostPort, "/"); ok {
		t.Name, hostPort = name, rest
		if reason := checkSlash(t.Name, hostPort); reason != "" {
			return t, reason
		}
	}
	host, digits, hasPort, ok := cutPort(hostPort)
	if !ok && strings.ContainsAny(hostPort, separators) {
		return t, severalAddresses
	}
	if !ok {
		return t, "it is neither host, host:port nor an IPv6 address (an IPv6 address with a port must be in brackets)"
	}
	if reason := checkHost(host); reason != "" {
		return t, reason
	}
	t.Host, t.Port = host, port
	if hasPort {
		n, err := strconv.ParseUint(digits, 10, 16)
		if err != nil || n == 0 {
			return t, "the port is not a number between 1 and 65535"
		}
		t.Port = uint16(n)
	}
	return t, ""
}

// checkSlash returns why an address with a slash is invalid, or "". before and
// after are the parts before and after the last slash.
func checkSlash(before, after string) string {
	first, rest, several := strings.Cut(before, "/")
	isURL := several && strings.HasSuffix(first, ":") && (rest == "" || rest[0] == '/')
	_, notIP := netip.ParseAddr(before[strings.LastIndexByte(before, '/')+1:])
	_, notNumber := strconv.ParseUint(after, 10, 8)
	switch {
	case isURL:
		return "it is a URL: omit the scheme " + Shorten(first) + "// and any path"
	case before == "":
		return "the name before the slash is empty"
	case len(before) > maxNameLen:
		return fmt.Sprintf("the node name has %d bytes, the limit is %d", len(before), maxNameLen)
	case after == "":
		return "nothing follows the slash: omit the slash"
	case notIP == nil && notNumber == nil:
		return "it is a network: omit the prefix length /" + Shorten(after)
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
	if len(host) > maxHostLen {
		return fmt.Sprintf("the host name has %d bytes, the limit is %d", len(host), maxHostLen)
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		if strings.ContainsAny(ip.Zone(), "[]") {
			return "the zone of the IPv6 address contains a bracket"
		}
		return ""
	}
	switch {
	case host == "":
		return "the host is empty"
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
