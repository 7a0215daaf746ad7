package cli

import (
	"cmp"
	"errors"
	"os"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/client"
	"github.com/kcoord/kcoord/api/ssl"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/shell"
	"github.com/kcoord/kcoord/internal/textfile"
)

// tlsFlags secure the connection to the admin API. Secrets have no flags, because other users can see a command line.
type tlsFlags struct {
	TLS     bool   `name:"tls" env:"KCOORD_TLS" help:"Use TLS for the admin API. The other TLS flags imply this."`
	TLSCA   string `name:"tls-ca" placeholder:"FILE" env:"KCOORD_TLS_CA" help:"Trusted certificate authorities (default: those of the system)."`
	TLSCert string `name:"tls-cert" placeholder:"FILE" env:"KCOORD_TLS_CERT" help:"Client certificate, as PEM, PKCS12 or JKS. Set its password in KCOORD_TLS_PASSWORD."`
	TLSKey  string `name:"tls-key" placeholder:"FILE" env:"KCOORD_TLS_KEY" help:"Private key, if it is not in the file of --tls-cert."`
}

func tlsFromEnv() tlsFlags {
	hasTLS, _ := strconv.ParseBool(os.Getenv("KCOORD_TLS"))
	return tlsFlags{TLS: hasTLS, TLSCA: os.Getenv("KCOORD_TLS_CA"), TLSCert: os.Getenv("KCOORD_TLS_CERT"), TLSKey: os.Getenv("KCOORD_TLS_KEY")}
}

// ConnectionFlags returns the flags with which another command reaches the same kcoord. It leaves out those that the
// environment or the defaults supply.
func (a *AdminFlags) ConnectionFlags() string {
	implied := tlsFromEnv()
	var words []string
	add := func(flag, value, impliedValue string) {
		if value != impliedValue {
			words = append(words, flag, value)
		}
	}
	add("--config", a.Config, "")
	if a.Config == "" {
		add("--admin", a.Admin, cmp.Or(os.Getenv("KCOORD_ADMIN"), DefaultAdmin))
	} else if a.hasAdminFlag {
		add("--admin", a.Admin, "")
	}
	add("--tls-ca", a.TLSCA, implied.TLSCA)
	add("--tls-cert", a.TLSCert, implied.TLSCert)
	add("--tls-key", a.TLSKey, implied.TLSKey)
	if a.TLS && !implied.TLS {
		words = append(words, "--tls")
	}
	return shell.Command("%s", words)
}

func (a *AdminFlags) hasTLS() bool { return a.tlsFlags != tlsFlags{} || a.serverSSL.HasKeystore() }

// flagsOfSettings replaces settings with the matching flags in the errors of package ssl.
var flagsOfSettings = strings.NewReplacer(
	"ssl.truststore.location", "--tls-ca", "ssl.keystore.location", "--tls-cert", "ssl.key.location", "--tls-key",
	"ssl.truststore.password", "KCOORD_TLS_PASSWORD", "ssl.keystore.password", "KCOORD_TLS_PASSWORD", "ssl.key.password", "KCOORD_TLS_PASSWORD")

// secretVariable returns a variable without the characters that $(cat FILE) keeps of a file from Windows.
func secretVariable(name string) string {
	return strings.Trim(os.Getenv(name), textfile.BOM+"\r\n")
}

func (a *AdminFlags) credentials() (client.Credentials, error) {
	c := client.Credentials{Token: strings.TrimSpace(secretVariable("KCOORD_TOKEN"))}
	if !a.hasTLS() {
		return c, nil
	}
	s := ssl.Settings{TruststoreLocation: a.TLSCA, KeystoreLocation: a.TLSCert, KeyLocation: a.TLSKey}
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
	if a.TLSCA == "" && a.serverSSL.HasKeystore() {
		trustOwnCertificate(c.TLS, a.serverSSL)
	}
	return c, nil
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
	// In TLSv1.3, a server refuses a certificate after the client has finished its handshake.
	return usererror.Errorf("%s closed the connection after the TLS handshake: set --tls-cert to a client certificate that kcoord trusts", a.Admin)
}
