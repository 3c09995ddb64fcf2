package tcptransport

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/util/certs"
	"github.com/memberlist/memberlist/internal/util/logging"
	"github.com/memberlist/memberlist/internal/util/text"
)

// reloadInterval is the shortest interval at which the certificate files are
// read. A renewed certificate is used almost at once, but a flood of handshakes
// causes no flood of reads.
const reloadInterval = time.Second

// errWrongName is returned if the certificate of a member does not contain the
// expected name.
var errWrongName = errors.New("the certificate does not contain the name of the member")

// credentials contains the certificate of this node and the authorities with
// which peers are verified. They come either from files or from Config.TLS. The
// method verify replaces the verification of crypto/tls. It also verifies
// resumed sessions with the current authorities, because crypto/tls calls
// VerifyConnection for all connections.
type credentials struct {
	files [3]string   // names of the certificate, key and CA file; empty with Config.TLS
	base  *tls.Config // Config.TLS; with files, it only requires TLS 1.3
	log   *logging.Limiter

	// onChange is called after new contents of the files have been loaded. mu
	// is not held.
	onChange func()

	mu sync.Mutex // guards the fields below
	// serverConfig contains the keys of the session tickets, and clientConfig
	// the cached sessions. New certificates need new configurations, because a
	// resumed session would still have the old certificates.
	serverConfig *tls.Config
	clientConfig *tls.Config

	// The fields below are used only with files.
	lastRead time.Time
	digests  [3][sha256.Size]byte // not the contents: package fmt could print the private key
	cert     *tls.Certificate
	roots    *x509.CertPool
}

// fromFiles reports whether the credentials come from files.
func (c *credentials) fromFiles() bool { return c.files[0] != "" }

// newCredentials returns the credentials in conf. It returns nil if conf has
// neither files nor TLS.
func newCredentials(conf *Config, log *logging.Limiter) (*credentials, error) {
	files := [3]string{text.Path(conf.CertFile), text.Path(conf.KeyFile), text.Path(conf.CAFile)}
	hasFiles := files != [3]string{}
	switch {
	case strings.Contains(strings.Join(files[:], ""), "-----BEGIN "): // the error of the system would contain the private key
		return nil, errors.New("CertFile, KeyFile and CAFile are names of files, but one of them is the content of a file")
	case conf.TLS == nil && !hasFiles:
		if conf.VerifyNames {
			return nil, errors.New("VerifyNames needs certificates")
		}
		return nil, nil
	case conf.TLS != nil && hasFiles:
		return nil, errors.New("both TLS and certificate files are set")
	case hasFiles && slices.Contains(files[:], ""):
		return nil, errors.New("CertFile, KeyFile and CAFile must be set together")
	}
	c := &credentials{files: files, base: conf.TLS, log: log}
	if hasFiles {
		c.base = &tls.Config{MinVersion: tls.VersionTLS13}
		_, err := c.load()
		return c, err
	}
	if err := checkConfig(conf.TLS); err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	if len(conf.TLS.Certificates) == 1 && !conf.TLS.InsecureSkipVerify {
		if err := c.checkOwn(&conf.TLS.Certificates[0], conf.TLS.ClientCAs); err != nil {
			return nil, fmt.Errorf("TLS: %w", err)
		}
	}
	c.configure()
	return c, nil
}

// checkOwn is certs.CheckOwn for the current time. If the authority of the certificate
// is not among roots, it only logs a warning, because the other nodes may have
// other authorities.
func (c *credentials) checkOwn(own *tls.Certificate, roots *x509.CertPool) error {
	err := certs.CheckOwn(own, roots, c.now())
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		c.log.Warn("own authority", "this node does not trust the authority of its own certificate: do the others?", logging.Error(err))
		return nil
	}
	return err
}

// now returns the time with which certificates are verified.
func (c *credentials) now() time.Time {
	if c.base.Time != nil {
		return c.base.Time()
	}
	return time.Now()
}

// checkConfig returns an error if one end of a connection would have no
// certificate or would not verify the other end. RootCAs and ClientCAs must be
// set, because crypto/x509 otherwise accepts the authorities of the system.
// These sign certificates for anyone.
func checkConfig(conf *tls.Config) error {
	switch {
	case len(conf.Certificates) == 0 && (conf.GetCertificate == nil || conf.GetClientCertificate == nil):
		return errors.New("set Certificates, or both GetCertificate and GetClientCertificate")
	case conf.InsecureSkipVerify && conf.VerifyConnection == nil && conf.VerifyPeerCertificate == nil:
		return errors.New("InsecureSkipVerify needs VerifyConnection or VerifyPeerCertificate")
	case !conf.InsecureSkipVerify && (conf.RootCAs == nil || conf.ClientCAs == nil):
		return errors.New("set both RootCAs and ClientCAs")
	case conf.GetConfigForClient != nil: // it could return a configuration without verification
		return errors.New("GetConfigForClient is not supported: use GetCertificate and VerifyConnection")
	}
	return nil
}

// configure sets serverConfig and clientConfig. c.mu is held, unless c is new.
func (c *credentials) configure() {
	server, client := c.base.Clone(), c.base.Clone()
	if c.fromFiles() {
		server.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.certificate(), nil }
		client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.certificate(), nil }
	}
	server.ClientAuth = tls.RequireAnyClientCert // verified by VerifyConnection
	server.VerifyPeerCertificate = nil           // c.verify calls the function in Config.TLS
	server.VerifyConnection = func(s tls.ConnectionState) error { return c.verify(s, x509.ExtKeyUsageClientAuth) }
	client.InsecureSkipVerify = true // verified by VerifyConnection
	client.VerifyPeerCertificate = nil
	client.VerifyConnection = func(s tls.ConnectionState) error { return c.verify(s, x509.ExtKeyUsageServerAuth) }
	client.ClientSessionCache = tls.NewLRUClientSessionCache(2 * maxConns)
	c.serverConfig, c.clientConfig = server, client
}

// server returns the configuration for accepted connections.
func (c *credentials) server() *tls.Config {
	c.reload()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.serverConfig
}

// client returns the configuration for a connection to addr. If name is not
// empty, the certificate of the peer must contain it.
func (c *credentials) client(addr, name string) *tls.Config {
	c.reload()
	c.mu.Lock()
	conf := c.clientConfig.Clone()
	c.mu.Unlock()
	if conf.ServerName == "" {
		conf.ServerName, _, _ = net.SplitHostPort(addr)
	}
	conf.ClientSessionCache = sessionCache{conf.ClientSessionCache, addr}
	if name == "" {
		return conf
	}
	verify := conf.VerifyConnection
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		if err := verify(s); err != nil {
			return err
		}
		return verifyName(s.PeerCertificates[0], name)
	}
	return conf
}

// sessionCache stores the TLS session of one member in sessions. The key is the
// address of the member with the port. crypto/tls would use the host without
// the port, but several members can have the same host.
type sessionCache struct {
	sessions tls.ClientSessionCache
	addr     string
}

// Get implements tls.ClientSessionCache.
func (c sessionCache) Get(string) (*tls.ClientSessionState, bool) { return c.sessions.Get(c.addr) }

// Put implements tls.ClientSessionCache.
func (c sessionCache) Put(_ string, s *tls.ClientSessionState) { c.sessions.Put(c.addr, s) }

// verify verifies the certificate of a peer with the current authorities. Then
// it calls the verification functions in Config.TLS, if there are any. usage is
// the extended key usage that the certificate must permit.
//
// crypto/tls verifies Config.ServerName only if the peer is the server. But each
// member is the server of some connections and the client of others, so verify
// requires the name in any case.
func (c *credentials) verify(s tls.ConnectionState, usage x509.ExtKeyUsage) error {
	if !c.base.InsecureSkipVerify {
		opts := x509.VerifyOptions{
			Roots: c.authorities(usage), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage},
			DNSName: c.base.ServerName, CurrentTime: c.now(),
		}
		for _, cert := range s.PeerCertificates[1:] {
			opts.Intermediates.AddCert(cert)
		}
		chains, err := certs.Verify(s.PeerCertificates[0], opts)
		if err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
		}
		s.VerifiedChains = chains
	}
	if check := c.base.VerifyPeerCertificate; check != nil {
		raw := make([][]byte, len(s.PeerCertificates))
		for i, cert := range s.PeerCertificates {
			raw[i] = cert.Raw
		}
		if err := check(raw, s.VerifiedChains); err != nil {
			return err
		}
	}
	if check := c.base.VerifyConnection; check != nil {
		return check(s)
	}
	return nil
}

// verifyName returns an error if a certificate does not contain the name of a
// member.
func verifyName(leaf *x509.Certificate, name string) error {
	for _, dns := range leaf.DNSNames {
		if strings.EqualFold(dns, name) {
			return nil
		}
	}
	return fmt.Errorf("%w: want %q, got %q", errWrongName, name, leaf.DNSNames)
}

// authorities returns the authorities with which a peer is verified. usage is
// ExtKeyUsageClientAuth if the peer is the client of the connection.
func (c *credentials) authorities(usage x509.ExtKeyUsage) *x509.CertPool {
	switch {
	case c.fromFiles():
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.roots
	case usage == x509.ExtKeyUsageClientAuth:
		return c.base.ClientCAs
	default:
		return c.base.RootCAs
	}
}

// certificate returns the certificate of this node, which comes from a file.
func (c *credentials) certificate() *tls.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cert
}

// reload reads the files again, but at most once per reloadInterval. If they
// are invalid, the previous contents remain in use. This happens, for example,
// when the certificate has been replaced but the key has not.
func (c *credentials) reload() {
	if !c.fromFiles() {
		return
	}
	c.mu.Lock()
	due := time.Since(c.lastRead) >= reloadInterval
	if due {
		c.lastRead = time.Now()
	}
	c.mu.Unlock()
	if !due {
		return
	}
	changed, err := c.load()
	if err != nil {
		c.log.Warn("reload", "could not reload the certificate files, using the previous ones", logging.Error(err))
	}
	if own := c.certificate().Leaf; own != nil && own.NotAfter.Before(time.Now()) {
		c.log.Warn("expired", "the certificate of this node has expired", slog.Time("since", own.NotAfter))
	}
	if changed {
		c.onChange()
	}
}

// load reads the files. If they have changed, it replaces the credentials and
// returns true.
func (c *credentials) load() (changed bool, err error) {
	var content [3]certs.File
	var digests [3][sha256.Size]byte
	for i, name := range c.files {
		content[i], err = certs.ReadFile(name)
		if err != nil {
			return false, err
		}
		digests[i] = sha256.Sum256(content[i].Content)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cert != nil && digests == c.digests {
		return false, nil
	}
	cert, err := certs.KeyPair(content[0], content[1])
	if err != nil {
		return false, err
	}
	roots, err := certs.Authorities(content[2])
	if err != nil {
		return false, err
	}
	if err := c.checkOwn(&cert, roots); err != nil {
		return false, fmt.Errorf("%s: %w", c.files[0], err)
	}
	c.digests, c.cert, c.roots = digests, &cert, roots
	c.configure()
	return true, nil
}

// expiry returns when the first of two certificates expires: that of a peer and
// that of this node. With Config.TLS, it ignores the certificate of this node.
func (c *credentials) expiry(peer *x509.Certificate) time.Time {
	if !c.fromFiles() {
		return peer.NotAfter
	}
	if own := c.certificate().Leaf; own != nil && own.NotAfter.Before(peer.NotAfter) {
		return own.NotAfter
	}
	return peer.NotAfter
}
