package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// maxSkew is how far the clock of an authority may be ahead. Some, such as
// cert-manager, issue certificates that are valid from that very second. Five
// minutes are the usual tolerance of Kerberos (RFC 4120, section 1.6).
const maxSkew = 5 * time.Minute

// Verify is leaf.Verify, but it also accepts certificates that become valid
// within maxSkew after opts.CurrentTime, which must be set.
func Verify(leaf *x509.Certificate, opts x509.VerifyOptions) ([][]*x509.Certificate, error) {
	latest := opts.CurrentTime.Add(maxSkew)
	for {
		chains, err := leaf.Verify(opts)
		var invalid x509.CertificateInvalidError
		if !errors.As(err, &invalid) || !invalid.Cert.NotBefore.After(opts.CurrentTime) || invalid.Cert.NotBefore.After(latest) {
			return chains, err
		}
		opts.CurrentTime = invalid.Cert.NotBefore
	}
}

// CheckOwn returns an error if no other node can accept a certificate of this
// node: it is not valid now, or not for both ends of a connection. Whether the
// other nodes trust its authority is not known.
func CheckOwn(pair *tls.Certificate, roots *x509.CertPool, now time.Time) error {
	if len(pair.Certificate) == 0 {
		return errors.New("the certificate is empty")
	}
	leaf, err := x509.ParseCertificate(pair.Certificate[0])
	if err != nil {
		return err
	}
	intermediates := x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		if cert, err := x509.ParseCertificate(der); err == nil {
			intermediates.AddCert(cert)
		}
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		_, err := Verify(leaf, x509.VerifyOptions{
			Roots: roots, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage},
		})
		var invalid x509.CertificateInvalidError
		switch {
		case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
			return fmt.Errorf("the certificate must permit both serverAuth and clientAuth (extendedKeyUsage): %w", err)
		case err != nil:
			return err
		}
	}
	return nil
}
