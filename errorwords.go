package memberlist

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/memberlist/memberlist/internal/address"
	"github.com/memberlist/memberlist/internal/join"
	"github.com/memberlist/memberlist/internal/wire"
)

// hashicorp/memberlist exports no errors, so programs recognize them by words
// in their texts. The errors of this package contain these words, too, usually
// in parentheses at the end. They were recorded from a running v0.7.0, and
// dropin/testdata/program checks them with both libraries.
const (
	wordsTwoLogs      = "cannot specify both LogOutput and Logger; please choose a single log configuration setting"
	wordsVersion      = "protocol version '%d' too %s. Must be in range: [%d, %d]"
	wordsLabel        = "could not use %.300q as a label: too long"
	wordsTransport    = "could not set up network transport: failed to obtain an address: "
	wordsListener     = "failed to start %s listener on %.300q port %d"
	wordsNoBindAddr   = "at least one bind address is required"
	wordsAdvertise    = "failed to get final advertise address"
	wordsBadAdvertise = "failed to parse advertise address %.300q"

	wordsKeySize       = "key size must be 16, 24 or 32 bytes"
	wordsNoPrimary     = "empty primary key not allowed"
	wordsUnknownKey    = "requested key is not in the keyring"
	wordsRemovePrimary = "removing the primary key is not allowed"

	wordsJoin         = "failed to join"
	wordsResolve      = "failed to resolve"
	wordsNameRequired = "node names are required by configuration but one was not provided"
	wordsWrongKey     = "no installed keys could decrypt the message"
	wordsTheyHaveNone = "encryption is configured but remote state is not encrypted"
	wordsWeHaveNone   = "remote state is encrypted and encryption is not configured"

	wordsUpdateTimeout = "timeout waiting for update broadcast"
	wordsLeaveTimeout  = "timeout waiting for leave broadcast"
)

// withWords adds words of hashicorp/memberlist to the text of an error.
func withWords(err error, words string) error { return fmt.Errorf("%w (%s)", err, words) }

// ifTimeout is withWords for a deadline that has passed. It returns any other
// error unchanged.
func ifTimeout(err error, words string) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return withWords(err, words)
	}
	return err
}

// versionWords returns the words for a Config.ProtocolVersion that is out of
// range.
func versionWords(version uint8) string {
	side := "high"
	if version < ProtocolVersionMin {
		side = "low"
	}
	return fmt.Sprintf(wordsVersion, version, side, ProtocolVersionMin, ProtocolVersionMax)
}

// listenWords returns the words for an error of NewNetTransport.
func listenWords(err error, conf *NetTransportConfig) string {
	var failed *net.OpError
	switch {
	case len(conf.BindAddrs) == 0:
		return wordsNoBindAddr
	case errors.As(err, &failed):
		at := address.Of(failed.Addr)
		protocol := strings.ToUpper(strings.TrimRight(failed.Net, "46"))
		return wordsTransport + fmt.Sprintf(wordsListener, protocol, at.Addr().String(), at.Port())
	}
	return wordsTransport + fmt.Sprintf(wordsListener, "TCP", conf.BindAddrs[0], conf.BindPort)
}

// joinText returns the text of the JoinError for an address. As in
// hashicorp/memberlist, it has either wordsResolve or wordsJoin.
func joinText(addr string, cause error) string {
	if errors.As(cause, new(*AddressError)) || errors.As(cause, new(*join.ResolveError)) {
		return fmt.Sprintf("join %s: %v (%s %s)", addr, cause, wordsResolve, addr)
	}
	var invalid *wire.Error
	switch {
	case errors.Is(cause, wire.ErrNotSealed):
		cause = withWords(cause, wordsTheyHaveNone)
	case errors.Is(cause, wire.ErrNoKeys):
		cause = withWords(cause, wordsWeHaveNone)
	case errors.As(cause, &invalid) && invalid.Layer == wire.LayerSeal:
		cause = withWords(cause, wordsWrongKey)
	}
	return fmt.Sprintf("%s %s: %v", wordsJoin, addr, cause)
}
