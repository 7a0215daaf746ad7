package cli

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// InstalledAdmin returns where commands expect the admin API: at the address in the settings of kcoord's service, or at DefaultAdmin if
// this user can read no such address. It is empty if those settings are malformed, because another kcoord may listen at DefaultAdmin.
func InstalledAdmin() string {
	address, _ := installedAdmin()
	return address
}

var installedAdmin = sync.OnceValues(func() (string, error) { return adminIn("/etc/kcoord/kcoord.yaml") })

func adminIn(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return DefaultAdmin, nil // there is no such file, or it is not for this user
	}
	defer f.Close()
	switch c, err := config.LoadAdmin(config.Sources{YAML: file, MayLackProperties: true}); {
	case err != nil:
		return "", usererror.Errorf("%w (or name kcoord's address with --admin)", err)
	case hasFixedPort(c.Admin):
		return dialAddress(c.Admin), nil
	}
	return DefaultAdmin, nil
}

// WarnOfInstalledAdmin warns if a server listens at DefaultAdmin, although the commands go elsewhere on this machine.
func WarnOfInstalledAdmin(c config.Config) {
	if c.Admin == DefaultAdmin && InstalledAdmin() != DefaultAdmin {
		PrintWarnings([]string{"on this machine, commands go to the installed kcoord: to reach this one, add --admin " + DefaultAdmin})
	}
}

func hasFixedPort(address string) bool {
	_, port, _ := net.SplitHostPort(address)
	return port != "" && port != "0"
}

// AdminOf returns the AdminFlags that reach the kcoord which runs with the settings c. It is for commands that have no admin
// flags of their own. The credentials come from the environment. From now on, Advice uses these flags.
func AdminOf(c config.Config) *AdminFlags {
	a := &AdminFlags{Admin: dialAddress(c.Admin), tlsFlags: tlsFromEnv(), serverSSL: c.AdminSSL}
	if a.Admin != "" {
		caller.Store(a)
	}
	return a
}

// readConfig applies the file named by --config, at most once. --admin and KCOORD_ADMIN override the address in the file, as they
// do for a server.
func (a *AdminFlags) readConfig() error {
	if a.Config == "" || a.hasReadConfig {
		return nil
	}
	sources := config.Sources{YAML: a.Config, Env: os.Environ()}
	if a.hasAdminFlag {
		sources.Flags = FlagSetting("admin", &a.Admin)
	}
	c, err := config.LoadAdmin(sources)
	if err != nil {
		return usererror.Mark(err)
	}
	if !hasFixedPort(c.Admin) { // do not fall back to the default address, where another kcoord may listen
		return usererror.Errorf("%s does not set admin to a fixed address: set it there, or name the address with --admin", a.Config)
	}
	PrintWarnings(c.Warnings)
	a.Admin, a.serverSSL, a.hasReadConfig = dialAddress(c.Admin), c.AdminSSL, true
	return nil
}

// dialAddress returns the address at which this machine reaches a listener. If the host is a wildcard, it uses 127.0.0.1, which
// works even for [::].
func dialAddress(listen string) string {
	host, port, err := net.SplitHostPort(listen)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return listen
}

// trustOwnCertificate accepts only the certificate in the server's key store. The client then needs neither the certificate's
// authority nor a matching host name. If this user cannot open the key store, the usual verification applies.
func trustOwnCertificate(c *tls.Config, server ssl.Settings) {
	stores, err := ssl.Open(server)
	if err != nil {
		return
	}
	c.InsecureSkipVerify = true // turn off Go's checks; the function below verifies the certificate
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if !state.PeerCertificates[0].Equal(stores.Certificate()) {
			return errors.New("x509: it is not the certificate in admin.ssl.keystore.*") // handshakeError looks for the prefix "x509: "
		}
		return nil
	}
}
