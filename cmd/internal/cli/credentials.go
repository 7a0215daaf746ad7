package cli

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/client"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/textfile"
)

// tlsFlags secure the connection to the admin API. Secrets have no flags, because other users can see a command line.
type tlsFlags struct {
	TLS     bool   `name:"tls" env:"KCOORD_TLS" help:"Use TLS for the admin API. The other TLS flags imply this."`
	TLSCA   string `name:"tls-ca" placeholder:"FILE" env:"KCOORD_TLS_CA" help:"Trusted certificate authorities (default: those of the system)."`
	TLSCert string `name:"tls-cert" placeholder:"FILE" env:"KCOORD_TLS_CERT" help:"Client certificate, as PEM, PKCS12 or JKS. Set its password in KCOORD_TLS_PASSWORD."`
	TLSKey  string `name:"tls-key" placeholder:"FILE" env:"KCOORD_TLS_KEY" help:"Private key, if it is not in the file of --tls-cert."`

	TLSFingerprint string `name:"tls-fingerprint" placeholder:"SHA256" help:"Also trust the certificate with this fingerprint, whoever has signed it. The commands on kcoord's page have this flag."`
}

func tlsFromEnv() tlsFlags {
	hasTLS, _ := strconv.ParseBool(os.Getenv("KCOORD_TLS"))
	return tlsFlags{TLS: hasTLS, TLSCA: os.Getenv("KCOORD_TLS_CA"), TLSCert: os.Getenv("KCOORD_TLS_CERT"), TLSKey: os.Getenv("KCOORD_TLS_KEY")}
}

// connectionFlags returns the flags that another command needs to reach the same kcoord. It leaves out a flag if the environment
// or the default already supplies its value.
func (a *AdminFlags) connectionFlags() string {
	implied := tlsFromEnv()
	var words []string
	add := func(flag, value, impliedValue string) {
		if value != impliedValue {
			words = append(words, flag, value)
		}
	}
	add("--config", a.Config, "")
	if a.Config == "" {
		add("--admin", a.Admin, cmp.Or(os.Getenv("KCOORD_ADMIN"), InstalledAdmin()))
	} else if a.hasAdminFlag {
		add("--admin", a.Admin, "")
	}
	if a.Config == "" && a.TLSCA == "" && a.serverSSL.HasKeystore() { // the other command does not get the server's settings
		if stores, err := ssl.Open(a.serverSSL); err == nil {
			add("--tls-fingerprint", Fingerprint(stores.Certificate().Raw), "")
		}
	}
	add("--tls-ca", a.TLSCA, implied.TLSCA)
	add("--tls-cert", a.TLSCert, implied.TLSCert)
	add("--tls-key", a.TLSKey, implied.TLSKey)
	add("--tls-fingerprint", a.TLSFingerprint, "")
	if a.TLS && !implied.TLS {
		words = append(words, "--tls")
	}
	return shell.Command("%s", words)
}

func (a *AdminFlags) hasTLS() bool { return a.tlsFlags != tlsFlags{} || a.serverSSL.HasKeystore() }

// flagsOfSettings rewrites the error messages of package ssl. It replaces the name of each setting with the matching flag or
// environment variable.
var flagsOfSettings = strings.NewReplacer(
	"ssl.truststore.location", "--tls-ca", "ssl.keystore.location", "--tls-cert", "ssl.key.location", "--tls-key",
	"ssl.truststore.password", "KCOORD_TLS_PASSWORD", "ssl.keystore.password", "KCOORD_TLS_PASSWORD", "ssl.key.password", "KCOORD_TLS_PASSWORD")

// secretVariable returns the value of an environment variable. It trims the byte order mark and the line ends that $(cat FILE)
// keeps if the file comes from Windows.
func secretVariable(name string) string {
	return strings.Trim(os.Getenv(name), textfile.BOM+"\r\n")
}

func (a *AdminFlags) credentials() (client.Credentials, error) {
	c := client.Credentials{Token: strings.TrimSpace(secretVariable("KCOORD_TOKEN"))}
	if !a.hasTLS() {
		return c, nil
	}
	s := ssl.Settings{TruststoreLocation: a.TLSCA, KeystoreLocation: a.TLSCert, KeyLocation: a.TLSKey, IsOwnPort: true}
	password := secretVariable("KCOORD_TLS_PASSWORD")
	if s.HasKeystore() {
		s.KeystorePassword, s.KeyPassword = password, password
	}
	if s.HasTruststore() {
		s.TruststorePassword = password
	}
	stores, err := ssl.Open(s)
	if err != nil {
		return c, usererror.Mark(errors.New(flagsOfSettings.Replace(err.Error())))
	}
	c.TLS = stores.ClientConfig(a.Admin)
	switch {
	case a.TLSFingerprint != "":
		return c, trustFingerprint(c.TLS, a.TLSFingerprint)
	case a.TLSCA == "" && a.serverSSL.HasKeystore():
		trustOwnCertificate(c.TLS, a.serverSSL)
	}
	return c, nil
}

// Fingerprint returns the value of --tls-fingerprint for a certificate in DER.
func Fingerprint(certificate []byte) string { return fmt.Sprintf("%x", sha256.Sum256(certificate)) }

// trustFingerprint accepts the certificate with this fingerprint without checking its authority or its host names. Any other
// certificate gets the usual verification, because a load balancer may lead to another node.
func trustFingerprint(c *tls.Config, value string) error {
	fingerprint := strings.ToLower(strings.ReplaceAll(value, ":", "")) // openssl prints AB:CD
	if sum, err := hex.DecodeString(fingerprint); err != nil || len(sum) != sha256.Size {
		return usererror.Errorf("--tls-fingerprint %.100q: give the SHA-256 of kcoord's certificate as 64 hexadecimal digits", value)
	}
	c.InsecureSkipVerify = true // VerifyConnection replaces Go's checks
	c.VerifyConnection = func(state tls.ConnectionState) error {
		chain := state.PeerCertificates
		if Fingerprint(chain[0].Raw) == fingerprint {
			return nil
		}
		if err := cmp.Or(ssl.VerifyChain(chain, c.RootCAs), chain[0].VerifyHostname(c.ServerName)); err != nil {
			return fmt.Errorf("%w, and its fingerprint is not that of --tls-fingerprint", err)
		}
		return nil
	}
	return nil
}

// handshakeError explains a message of gRPC about a failed TLS handshake. It returns nil for other messages.
func (a *AdminFlags) handshakeError(text string) error {
	if !a.hasTLS() || !strings.HasPrefix(text, "connection error") && !strings.HasPrefix(text, "write tcp") {
		return nil
	}
	text = strings.TrimSuffix(text, `"`)
	if _, reason, ok := strings.Cut(text, "x509: "); ok {
		return usererror.Errorf("cannot verify the certificate of %s: %s: check --tls-ca and the host in --admin", a.Admin, reason)
	}
	switch _, reason, failed := strings.Cut(text, "handshake failed: "); {
	case strings.Contains(text, "Error while dialing"):
		return nil
	case failed:
		return usererror.Errorf("the TLS handshake with %s failed: %s: check that the TLS flags fit kcoord's admin.ssl.* settings", a.Admin, reason)
	}
	// The handshake has succeeded, but the server may still have refused the client's certificate. In TLSv1.3, that refusal
	// arrives only after the client has finished its handshake.
	return usererror.Errorf("%s closed the connection after the TLS handshake: set --tls-cert to a client certificate that kcoord trusts", a.Admin)
}
