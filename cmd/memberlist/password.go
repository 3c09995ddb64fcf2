package main

// This file keeps the passwords of URLs out of messages. url.URL.Redacted is not
// enough: a / ? or # that is not percent-encoded ends the authority (RFC 3986,
// section 3.2), so the password is parsed as a host, a port or a path.

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// hidden replaces a password, as in url.URL.Redacted.
const hidden = "xxxxx"

// errNotEncoded means that a URL is invalid because of its password.
var errNotEncoded = errors.New("percent-encode its password, as in %2F for /, and write any @ after the host as %40")

// ambiguousHint is the hint for a URL for which isAmbiguous returns true.
const ambiguousHint = "Details are hidden, because the text before the last @ may be a password. " +
	"If it is one, percent-encode it, as in %2F for /. Otherwise write that @ as %40."

// httpScheme matches the scheme of a status page.
var httpScheme = regexp.MustCompile(`(?i)^https?://`)

// cutPassword returns the text around all that may be a password: from the first
// colon after "http://" to the last @. The text need not be a valid URL.
func cutPassword(text string) (before, after string, found bool) {
	scheme := httpScheme.FindString(text)
	rest := text[len(scheme):]
	colon, at := strings.IndexByte(rest, ':'), strings.LastIndexByte(rest, '@')
	if colon < 0 || at < colon {
		return text, "", false
	}
	return scheme + rest[:colon+1], rest[at:], true
}

// mayHavePassword reports whether redact hides a part of a text.
func mayHavePassword(text string) bool {
	_, _, found := cutPassword(text)
	return found
}

// redact returns a text without all that may be a password.
func redact(text string) string {
	before, after, found := cutPassword(text)
	if !found {
		return text
	}
	return before + hidden + after
}

// redactFirst returns the first of some arguments for a message. If one has an @,
// all before it is hidden: the shell splits an unquoted password at its spaces.
func redactFirst(args []string) string {
	joined := strings.Join(args, " ")
	if at := strings.LastIndexByte(joined, '@'); at >= 0 {
		return hidden + joined[at:]
	}
	return args[0]
}

// isAmbiguous reports whether a URL, which may be nil, has an @ after its host
// that may end a password. In a:8080/b@c, the host may be a or c.
func isAmbiguous(u *url.URL) bool {
	if u == nil {
		return false
	}
	afterHost := u.EscapedPath() + u.RawQuery + u.EscapedFragment()
	return strings.Contains(afterHost, "@") && mayHavePassword(u.String())
}

// hasPasswordAsPort reports whether the port of a URL is the start of a password,
// as in user:12/w@host and user:/w@host. Other ambiguous URLs may be right.
func hasPasswordAsPort(u *url.URL) bool {
	const lowestHTTPPort = 80 // lower ones belong to other protocols
	port, err := strconv.Atoi(u.Port())
	isUnlikelyPort := strings.HasSuffix(u.Host, ":") || err == nil && port < lowestHTTPPort
	return isUnlikelyPort && isAmbiguous(u)
}

// hiddenError is the error of a request without its text, which may quote a part
// of a password. pageHint still finds the cause.
type hiddenError struct {
	url   string
	cause error
}

func (e *hiddenError) Error() string { return fmt.Sprintf("the request for %s has failed", e.url) }

func (e *hiddenError) Unwrap() error { return e.cause }
