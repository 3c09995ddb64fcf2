// Package certs reads and verifies certificates, for package tcptransport and
// for the command.
//
// It reads files in the forms in which people save them: PEM with other line
// ends, indentation, text in between or no line end between two blocks, and
// DER. Nothing that cannot be read is skipped, because other nodes would then be
// refused without a visible cause.
package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/memberlist/memberlist/internal/util/text"
)

// File is a file with certificates, a private key, or both.
type File struct {
	Name    string
	Content []byte
}

// ReadFile reads a file.
func ReadFile(name string) (File, error) {
	content, err := text.ReadFile(name)
	return File{Name: text.Path(name), Content: content}, err
}

// Authorities returns all certificates in a file.
func Authorities(file File) (*x509.CertPool, error) {
	authorities, err := readCertificates(file.Content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file.Name, err)
	}
	pool := x509.NewCertPool()
	for _, authority := range authorities {
		pool.AddCert(authority)
	}
	return pool, nil
}

// KeyPair returns a private key with its certificate and the chain of that
// certificate. Both may be in the same file.
func KeyPair(certFile, keyFile File) (tls.Certificate, error) {
	certs, err := readCertificates(certFile.Content)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s: %w", certFile.Name, err)
	}
	key, err := readKey(keyFile.Content)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s: %w", keyFile.Name, err)
	}
	pair, err := keyPair(certs, key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s, %s: %w", certFile.Name, keyFile.Name, err)
	}
	return pair, nil
}

// pemBlock matches a block of PEM (RFC 7468), also if the line ends around its
// labels are missing.
var pemBlock = regexp.MustCompile(`(?s)-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END [A-Z0-9 ]+-----`)

// readBlocks returns the blocks in a file whose type ends with kind, which is
// "CERTIFICATE" or "PRIVATE KEY". A file in DER is one block.
func readBlocks(content []byte, kind string) ([]*pem.Block, error) {
	var outer asn1.RawValue
	if _, err := asn1.Unmarshal(content, &outer); err == nil && outer.Tag == asn1.TagSequence && !bytes.Contains(content, []byte("-----BEGIN ")) {
		return derBlock(content, outer.Bytes, kind)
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

// derBlock returns a file in DER as a block. fields is the content of its
// outer sequence. PKCS #12 begins with version 3 (RFC 7292), a private key with
// version 0 or 1 (RFC 5958, 5915 and 8017), a certificate (RFC 5280) or an
// encrypted key (RFC 5958) with a sequence.
func derBlock(content, fields []byte, kind string) ([]*pem.Block, error) {
	var version int
	_, notVersion := asn1.Unmarshal(fields, &version)
	switch {
	case notVersion == nil && version == 3:
		return nil, errors.New("it is a PKCS #12 file: convert it with openssl pkcs12 -in FILE -nodes")
	case notVersion == nil && kind == "CERTIFICATE":
		return nil, errors.New("it contains no certificate")
	case notVersion != nil && kind == "PRIVATE KEY":
		return nil, errors.New("it contains no private key, or one that is encrypted with a passphrase: decrypt it with openssl pkey -in FILE")
	}
	return []*pem.Block{{Type: kind, Bytes: content}}, nil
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
