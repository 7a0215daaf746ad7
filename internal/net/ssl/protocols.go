package ssl

import (
	"cmp"
	"crypto/tls"
	"regexp"
	"slices"
	"strings"
)

// protocols contains the versions of TLS and the cipher suites that connections may use.
type protocols struct {
	min, max  uint16
	clientMax uint16   // as in Kafka, ssl.protocol limits only clients
	suites    []uint16 // nil: Go's defaults
	lacking   []string // the listed suites that kcoord does not support
}

// javaSuite matches Java's names of cipher suites. Java has many suites that Go lacks, and the settings may list these without an
// error.
var javaSuite = regexp.MustCompile(`^(TLS|SSL)_[A-Za-z0-9_]+_(SHA|SHA256|SHA384|MD5|CCM|CCM_8|SCSV)$`)

func (s Settings) parseProtocols() (p protocols, err error) {
	versions, err := s.enabledVersions()
	if err != nil {
		return p, err
	}
	var withSuites []uint16 // the TLS versions that at least one listed suite supports
	supported := tls.CipherSuites()
	for _, name := range splitList(s.CipherSuites) {
		i := slices.IndexFunc(supported, func(c *tls.CipherSuite) bool { return c.Name == name })
		if i >= 0 {
			p.suites, withSuites = append(p.suites, supported[i].ID), append(withSuites, supported[i].SupportedVersions...)
		} else if !javaSuite.MatchString(name) {
			return p, s.errorf("$cipher.suites: %s is not a cipher suite: use Java's names, such as TLS_AES_128_GCM_SHA256", name)
		} else if !strings.HasSuffix(name, "_SCSV") { // a signal, and not a suite
			p.lacking = append(p.lacking, name)
		}
	}
	if names := splitList(s.CipherSuites); len(names) > 0 && p.suites == nil {
		return p, s.errorf("$cipher.suites: %s is not supported: add a suite of TLSv1.3, or ECDHE with GCM or CHACHA20", strings.Join(names, ","))
	}
	if p.suites != nil {
		versions = slices.DeleteFunc(versions, func(v uint16) bool { return !slices.Contains(withSuites, v) })
	}
	if len(versions) == 0 {
		return p, s.errorf("$cipher.suites has no suite for the versions in $enabled.protocols: add a suite or a version")
	}
	p.min, p.max = slices.Min(versions), slices.Max(versions)
	switch strings.ToUpper(s.Protocol) {
	case "", "TLS", "SSL", "DEFAULT", "TLSV1.3":
		p.clientMax = p.max
	case "TLSV1.2", "TLSV1.1", "TLSV1":
		p.clientMax = p.min // TLSv1.2, unless only TLSv1.3 is enabled
	default:
		return p, s.errorf("$protocol %q is not supported: use TLSv1.3 or TLSv1.2", s.Protocol)
	}
	return p, nil
}

func (s Settings) enabledVersions() (versions []uint16, err error) {
	for _, name := range splitList(cmp.Or(s.EnabledProtocols, "TLSv1.2,TLSv1.3")) {
		switch name {
		case "TLSv1.2":
			versions = append(versions, tls.VersionTLS12)
		case "TLSv1.3":
			versions = append(versions, tls.VersionTLS13)
		case "TLSv1", "TLSv1.1", "SSLv3", "SSLv2Hello": // Java also accepts these names and never uses them
		default:
			return nil, s.errorf("$enabled.protocols: %s is not supported: use TLSv1.2 or TLSv1.3", name)
		}
	}
	if len(versions) == 0 {
		return nil, s.errorf("$enabled.protocols %q has no supported version: add TLSv1.2 or TLSv1.3", s.EnabledProtocols)
	}
	return versions, nil
}

func splitList(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// hideUnlisted makes Go choose a listed suite. In TLSv1.3, crypto/tls has no setting for that, and prefers
// TLS_AES_128_GCM_SHA256. But it chooses from the very slice that it passes in hello, so hideUnlisted blanks the other suites there.
//
// The offer must be whole again after the choice: if Go sends a HelloRetryRequest, it compares the client's second ClientHello
// with the first. Go writes nothing before it has chosen, so the socket restores the offer at its next write. The transcript is
// not affected, because Go hashes the bytes that it has received. If a later Go copies the slice, checkSuite refuses the client.
func (p protocols) hideUnlisted(hello *tls.ClientHelloInfo) {
	if p.suites == nil {
		return
	}
	sock, canRestore := hello.Conn.(*socket)
	if !canRestore {
		return
	}
	offered := slices.Clone(hello.CipherSuites)
	sock.beforeNextWrite(func() { copy(hello.CipherSuites, offered) })
	for i, suite := range offered {
		if isTLS13 := suite>>8 == 0x13; isTLS13 && !slices.Contains(p.suites, suite) {
			hello.CipherSuites[i] = 0
		}
	}
}

// checkSuite refuses a connection whose suite is not listed. Go ignores the list when it negotiates TLSv1.3.
func (c *content) checkSuite(state tls.ConnectionState) error {
	if listed := c.protocols.suites; listed != nil && !slices.Contains(listed, state.CipherSuite) {
		return c.settings.errorf("%s was negotiated but is not in $cipher.suites: add it there, or disable it on the other side",
			tls.CipherSuiteName(state.CipherSuite))
	}
	return nil
}
