package tcptransport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/core/diagnose"
)

// certificateAlerts are the alerts with which the other side refuses a
// certificate (RFC 8446, section 6.2): bad_certificate, unsupported_certificate,
// certificate_revoked, certificate_expired, certificate_unknown, unknown_ca and
// certificate_required.
var certificateAlerts = []tls.AlertError{42, 43, 44, 45, 46, 48, 116}

// withCode adds the code of its problem to the error of a handshake.
func withCode(err error) error {
	var invalid x509.CertificateInvalidError
	var timeout net.Error
	code := diagnose.WrongTransport
	switch {
	case isCertificateAlert(err):
		code = diagnose.CertificateRefused
	case errors.As(err, &invalid) && invalid.Cert != nil && time.Now().After(invalid.Cert.NotAfter):
		code = diagnose.CertificateExpired
	case invalid.Cert != nil, errors.As(err, new(*tls.CertificateVerificationError)), errors.Is(err, errWrongName),
		errors.As(err, new(x509.UnknownAuthorityError)), errors.As(err, new(x509.HostnameError)):
		code = diagnose.CertificateInvalid
	case errors.As(err, &timeout) && timeout.Timeout(): // shows nothing about the settings
		return err
	}
	return diagnose.WithCode(code, err)
}

// isCertificateAlert reports whether the other side has sent one of the
// certificateAlerts. Package tls does not export the type of a received alert,
// but it has the text of the AlertError with the same number.
func isCertificateAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error" &&
		slices.ContainsFunc(certificateAlerts, func(a tls.AlertError) bool { return a.Error() == op.Err.Error() })
}
