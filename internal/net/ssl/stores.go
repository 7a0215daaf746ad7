package ssl

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/kcoord/kcoord/internal/net/strangers"
	"github.com/kcoord/kcoord/internal/text/textfile"
)

// Stores is a key store and a trust store, with the protocols that connections may use. Both stores are optional. It is
// safe for concurrent use.
type Stores struct {
	isIssuer bool // the key store must contain a certificate authority

	reloading  sync.Mutex
	current    atomic.Pointer[content]
	handshakes *strangers.Limit
}

// content is the result of one load. It never changes.
type content struct {
	settings  Settings
	protocols protocols

	sources sources
	own     *tls.Certificate // nil without a key store
	trusted *x509.CertPool   // nil: the system's authorities

	chain       []*x509.Certificate // the certificates of the field own
	authorities []*x509.Certificate // the certificates of the trust store
}

// sources contains the stores before they are decoded.
type sources struct{ keystore, key, truststore source }

// source is the content of a file, or the PEM text of a setting.
type source struct {
	name string // the setting and the file, for errors
	data string
}

// Open checks the settings and loads the stores.
func Open(settings Settings) (*Stores, error) { return open(settings, false) }

func open(settings Settings, isIssuer bool) (*Stores, error) {
	s := &Stores{isIssuer: isIssuer, handshakes: strangers.NewLimit(maxHandshakes, handshakePatience)}
	if _, err := s.Use(settings); err != nil {
		return nil, err
	}
	return s, nil
}

// Reload reads the files, and decodes them if they have changed. After an error, the old content stays in use.
func (s *Stores) Reload() (changed bool, err error) {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	return s.load(s.settings())
}

// Use is like Reload, but also replaces the settings.
func (s *Stores) Use(settings Settings) (changed bool, err error) {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	return s.load(settings)
}

func (s *Stores) settings() Settings { return s.current.Load().settings }

func (s *Stores) load(settings Settings) (changed bool, err error) {
	next := content{settings: settings}
	if err := settings.check(); err != nil {
		return false, err
	}
	if next.protocols, err = settings.parseProtocols(); err != nil {
		return false, err
	}
	if next.sources, err = settings.read(); err != nil {
		return false, err
	}
	if old := s.current.Load(); old != nil && old.settings == settings && old.sources == next.sources {
		return false, nil
	}
	if settings.HasKeystore() {
		if next.own, err = settings.decodeKeystore(next.sources.keystore, next.sources.key); err != nil {
			return false, err
		}
		if next.chain, err = parseCertificates(next.own.Certificate); err != nil {
			return false, err
		}
	}
	if s.isIssuer && !canSign(next.own.Leaf) {
		return false, settings.errorf("%s: the certificate may not sign others: use one with CA:TRUE and keyCertSign", next.sources.keystore.name)
	}
	if settings.HasTruststore() {
		if next.authorities, err = settings.decodeTruststore(next.sources.truststore); err != nil {
			return false, err
		}
		next.trusted = settings.poolOf(next.authorities)
	}
	s.current.Store(&next)
	return true, nil
}

func (s Settings) read() (all sources, err error) {
	read := func(fileSetting, path, textSetting, text string) source {
		if path == "" {
			return source{s.Prefix + "ssl." + textSetting, text}
		}
		data, readErr := textfile.Keys.ReadFile(path)
		if errors.Is(readErr, syscall.EISDIR) && path == s.TruststoreLocation {
			data, readErr = readAuthorities(path)
		}
		if readErr != nil && err == nil {
			err = s.errorf("$%s: %w", fileSetting, readErr)
		}
		return source{s.Prefix + "ssl." + fileSetting + " " + path, string(data)}
	}
	all.keystore = read("keystore.location", s.KeystoreLocation, "keystore.certificate.chain", s.KeystoreCertificateChain)
	all.key = read("key.location", s.KeyLocation, "keystore.key", s.KeystoreKey)
	all.truststore = read("truststore.location", s.TruststoreLocation, "truststore.certificates", s.TruststoreCertificates)
	return all, err
}

// readAuthorities joins the PEM certificates in a folder such as /etc/ssl/certs. Like OpenSSL, it passes over other files.
func readAuthorities(folder string) (all []byte, _ error) {
	entries, err := os.ReadDir(folder)
	for _, e := range entries {
		path := filepath.Join(folder, e.Name())
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxAuthoritiesBytes {
			continue
		}
		data, _ := textfile.Keys.ReadFile(path) // an unreadable file has no certificates
		if _, err := pemCertificates(string(data)); err == nil {
			all = append(all, data...)
		}
		if int64(len(all)) > textfile.Keys.Bytes {
			return nil, textfile.Exceeded("the certificates in %s are larger than the limit of %d MiB", folder, textfile.Keys.Bytes>>20)
		}
	}
	return all, err
}

// maxAuthoritiesBytes is several times the size of a file with all public authorities.
const maxAuthoritiesBytes = 1 << 20

// Certificate returns the key store's certificate, or nil if there is no key store.
func (s *Stores) Certificate() *x509.Certificate {
	if own := s.current.Load().own; own != nil {
		return own.Leaf
	}
	return nil
}

// Trusted returns the trust store's certificates. The caller must not change them.
func (s *Stores) Trusted() []*x509.Certificate { return s.current.Load().authorities }

// ServerConfig returns the configuration of a listener from Listen. Later reloads of the stores apply to it.
func (s *Stores) ServerConfig() *tls.Config {
	cfg := s.current.Load().configForClients()
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c := s.current.Load()
		c.protocols.hideUnlisted(hello)
		return c.configForClients(), nil
	}
	return cfg
}

func (c *content) configForClients() *tls.Config {
	cfg := c.config()
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		return cmp.Or(c.checkSuite(state), c.settings.checkClientUsage(state))
	}
	if c.settings.ClientAuth == ClientAuthRequested {
		cfg.ClientAuth = tls.VerifyClientCertIfGiven
	} else if c.settings.ChecksClients() {
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return cfg
}

// ClientConfig returns the configuration of a connection to addr (HOST:PORT). Later reloads of the stores do not apply to it.
func (s *Stores) ClientConfig(addr string) *tls.Config {
	c := s.current.Load()
	cfg := c.config()
	cfg.MaxVersion, cfg.ServerName = c.protocols.clientMax, addr
	if host, _, err := net.SplitHostPort(addr); err == nil {
		cfg.ServerName = host
	}
	if c.settings.SkipEndpointIdentification {
		// Go cannot check the certificate chain without the host name. So turn off both checks, and verify the chain below.
		cfg.InsecureSkipVerify = true
		cfg.VerifyConnection = func(state tls.ConnectionState) error {
			if err := VerifyChain(state.PeerCertificates, cfg.RootCAs); err != nil {
				return err
			}
			return c.checkSuite(state)
		}
	}
	return cfg
}

// config returns the part that listeners and clients have in common.
func (c *content) config() *tls.Config {
	cfg := &tls.Config{
		MinVersion: c.protocols.min, MaxVersion: c.protocols.max, CipherSuites: c.protocols.suites,
		RootCAs: c.trusted, ClientCAs: c.trusted, VerifyConnection: c.checkSuite, SessionTicketsDisabled: true,
		DynamicRecordSizingDisabled: true, // small records help only browsers, and each costs a system call
	}
	if c.own != nil {
		cfg.Certificates = []tls.Certificate{*c.own}
	}
	return cfg
}

// VerifyChain checks a server's certificates, but not its name. crypto/tls refuses empty chains earlier.
func VerifyChain(chain []*x509.Certificate, trusted *x509.CertPool) error {
	if _, err := chain[0].Verify(x509.VerifyOptions{Roots: trusted, Intermediates: newPool(chain[1:])}); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

func newPool(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}
