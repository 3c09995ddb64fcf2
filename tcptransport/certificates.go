package tcptransport

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/text"
)

// Certificate files are read in the forms in which people save them: PEM with
// other line ends, indentation, text in between or no line end between two
// blocks, and DER. Nothing that cannot be read is skipped, because other nodes
// would then be refused without a visible cause.

// pemBlock matches a block of PEM (RFC 7468), also if the line ends around its
// labels are missing.
var pemBlock = regexp.MustCompile(`(?s)-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END [A-Z0-9 ]+-----`)

// readBlocks returns the blocks in a file whose type ends with kind, which is
// "CERTIFICATE" or "PRIVATE KEY". A file in DER is one block.
func readBlocks(content []byte, kind string) ([]*pem.Block, error) {
	if len(content) > 4 && content[0] == 0x30 && content[1] >= 0x80 { // a long ASN.1 sequence
		// PKCS #12 begins with version 3 (RFC 7292), certificates with a
		// sequence (RFC 5280), and private keys with version 0 or 1 (RFC 5958).
		if header := 2 + int(content[1]&0x7f); len(content) > header+3 && string(content[header:header+3]) == "\x02\x01\x03" {
			return nil, errors.New("it is a PKCS #12 file: convert it with openssl pkcs12 -in FILE -nodes")
		}
		return []*pem.Block{{Type: kind, Bytes: content}}, nil
	}
	text, err := text.Decode(content)
	if err != nil {
		return nil, err
	}
	text = strings.ReplaceAll(text, `\n`, "\n") // as in environment variables
	found := pemBlock.FindAllStringSubmatch(text, -1)
	if len(found) != strings.Count(text, "-----BEGIN ") {
		return nil, errors.New("a block has no end")
	}
	var blocks []*pem.Block
	for i, match := range found {
		if !strings.HasSuffix(match[1], kind) {
			continue
		}
		block := decodeBlock(match[1], match[2])
		if block == nil {
			return nil, fmt.Errorf("block %d is damaged", i+1)
		}
		blocks = append(blocks, block)
	}
	if len(blocks) == 0 {
		return nil, fmt.Errorf("it contains no %s", strings.ToLower(kind))
	}
	return blocks, nil
}

// decodeBlock decodes a block of PEM from its label and its content. It returns
// nil if the content is damaged.
func decodeBlock(label, content string) *pem.Block {
	lines := strings.Split(strings.TrimSpace(content), "\n")
	if !strings.Contains(content, ":") { // without headers, which are lines of their own
		lines = strings.Fields(content)
	}
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	block, _ := pem.Decode([]byte("-----BEGIN " + label + "-----\n" + strings.Join(lines, "\n") + "\n-----END " + label + "-----\n"))
	return block
}

// readCertificates returns all certificates in a file.
func readCertificates(content []byte) (certs []*x509.Certificate, err error) {
	blocks, err := readBlocks(content, "CERTIFICATE")
	if err != nil {
		return nil, err
	}
	for i, block := range blocks {
		parsed, err := x509.ParseCertificates(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("certificate %d: %w", i+1, err)
		}
		certs = append(certs, parsed...)
	}
	return certs, nil
}

// readKey returns the private key in a file as PEM.
func readKey(content []byte) ([]byte, error) {
	blocks, err := readBlocks(content, "PRIVATE KEY")
	if err != nil {
		return nil, err
	}
	// Encrypted keys have a type of their own (RFC 7468) or a header (RFC 1421).
	if key := blocks[0]; strings.HasPrefix(key.Type, "ENCRYPTED") || key.Headers["DEK-Info"] != "" {
		return nil, errors.New("the private key is encrypted with a passphrase: decrypt it with openssl pkey -in FILE")
	}
	return pem.EncodeToMemory(blocks[0]), nil
}

// keyPair returns the certificate that belongs to a private key, with the
// certificates of its authorities as its chain. certs may be in any order and
// contain others, which are not sent to other nodes. key is PEM.
func keyPair(certs []*x509.Certificate, key []byte) (pair tls.Certificate, err error) {
	for _, leaf := range certs {
		pair, err = tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw}), key)
		if err != nil {
			continue
		}
		chain := []*x509.Certificate{leaf}
		for i := 0; i < len(chain); i++ {
			for _, c := range certs {
				if bytes.Equal(c.RawSubject, chain[i].RawIssuer) && !slices.ContainsFunc(chain, c.Equal) && chain[i].CheckSignatureFrom(c) == nil {
					chain = append(chain, c)
					pair.Certificate = append(pair.Certificate, c.Raw)
				}
			}
		}
		return pair, nil
	}
	return pair, err
}

// checkOwn returns an error if no other node can accept a certificate of this
// node: it is not valid now, or not for both ends of a connection. Whether the
// other nodes trust its authority is not known.
func checkOwn(pair *tls.Certificate, roots *x509.CertPool, now time.Time) error {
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
		_, err := leaf.Verify(x509.VerifyOptions{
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
