package rig

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// ShortSession is the lifetime of a SASL session on the listener REAUTH.
const ShortSession = 5 * time.Second

var securedUsers = []string{"admin", "alice", "kcoord", "limited", "none"}

// Secured is a cluster with SASL, TLS and an authorizer. Each broker has these listeners:
//
//	PLAINTEXT   no authentication, and all rights
//	CLIENT      SASL_PLAINTEXT with PLAIN, SCRAM and OAUTHBEARER
//	SECURE      the same with SASL_SSL
//	REAUTH      SASL_PLAINTEXT with PLAIN; a session lasts for ShortSession
//	TLS         mutual TLS
//	SIDECAR     like CLIENT, but it advertises a free address for a sidecar
//	SIDECARTLS  like TLS, but it advertises a free address for a sidecar
//
// The users are admin (a super user), alice, kcoord, limited and none. The password for PLAIN and SCRAM-SHA-512 is the
// user's name. OAUTHBEARER accepts every name. The brokers start without ACLs.
type Secured struct{ Brokers }

// NewSecured returns secured brokers that are not started. The settings may be nil.
func NewSecured(t T, count int, settings Settings) *Secured {
	t.Helper()
	s := &Secured{}
	s.Brokers = NewBrokers(t, count, Settings{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:ANONYMOUS",
		"ssl.keystore.type": "PEM", "ssl.keystore.location": SecuredFile("server.pem"),
		"ssl.truststore.type": "PEM", "ssl.truststore.location": SecuredFile("trusted.crt"),
		"ssl.principal.mapping.rules":                          "RULE:^CN=([^,]*)$/$1/,DEFAULT",
		"listener.name.tls.ssl.client.auth":                    "required",
		"listener.name.sidecartls.ssl.client.auth":             "required",
		"listener.name.reauth.plain.connections.max.reauth.ms": fmt.Sprint(ShortSession.Milliseconds()),
		"delegation.token.secret.key":                          "a-secret",
	})
	all := []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"}
	for _, b := range s.Brokers {
		b.listenWithSASL("CLIENT", "SASL_PLAINTEXT", all...)
		b.listenWithSASL("SECURE", "SASL_SSL", all...)
		b.listenWithSASL("REAUTH", "SASL_PLAINTEXT", "PLAIN")
		b.listenWithSASL("SIDECAR", "SASL_PLAINTEXT", all...).Advertised = freeport.Address()
		b.Listen("TLS", "SSL")
		b.Listen("SIDECARTLS", "SSL").Advertised = freeport.Address()
		maps.Copy(b.Settings, settings)
	}
	for _, user := range securedUsers {
		s.Brokers[0].FormatFlags = append(s.Brokers[0].FormatFlags, "--add-scram", fmt.Sprintf("SCRAM-SHA-512=[name=%s,password=%[1]s]", user))
	}
	return s
}

// SecuredFile returns the path of NAME.crt, a certificate, or of NAME.pem, which also has the key. NAME is a user,
// "server", or "ca", which has signed these. The brokers also trust "issuer", with which kcoord can sign certificates.
func SecuredFile(name string) string { return filepath.Join(certificates(), name) }

// Login returns the settings with which kcoord reaches the listener CLIENT of a secured broker, as one of its users.
func (b *Broker) Login(mechanism, user string) Settings {
	return Settings{
		"upstream": b.Listeners()["CLIENT"].Address, "upstream.security.protocol": "SASL_PLAINTEXT",
		"upstream.sasl.mechanism": mechanism, "upstream.sasl.username": user, "upstream.sasl.password": user,
	}
}

// File is the same as SecuredFile.
func (*Secured) File(name string) string { return SecuredFile(name) }

// Listeners returns the broker's listeners by name.
func (b *Broker) Listeners() map[string]*Listener {
	byName := map[string]*Listener{}
	for _, l := range b.listeners {
		byName[l.Name] = l
	}
	return byName
}

func (b *Broker) listenWithSASL(name, protocol string, mechanisms ...string) *Listener {
	prefix := "listener.name." + strings.ToLower(name) + "."
	b.Settings[prefix+"sasl.enabled.mechanisms"] = strings.Join(mechanisms, ",")
	for _, m := range mechanisms {
		b.Settings[prefix+strings.ToLower(m)+".sasl.jaas.config"] = "org.apache.kafka.common.security." + loginModule(m) + ";"
	}
	return b.Listen(name, protocol)
}

func loginModule(mechanism string) string {
	switch mechanism {
	case "PLAIN":
		module := "plain.PlainLoginModule required"
		for _, user := range securedUsers {
			module += fmt.Sprintf(" user_%s=%[1]q", user)
		}
		return module
	case "OAUTHBEARER":
		return `oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="admin"`
	default:
		return "scram.ScramLoginModule required"
	}
}

// asTB lets ssltest use a T. The methods of T win, because testing.TB is embedded one level deeper.
type asTB struct {
	T
	otherMethods
}

type otherMethods struct{ testing.TB }

// certificates returns the folder of the certificates, which all secured brokers share.
var certificates = sync.OnceValue(func() string {
	t := Shared()
	dir := t.TempDir()
	keep := func(name string, c ssltest.Certificate) {
		Check(t, os.Rename(c.Keystore, filepath.Join(dir, name+".pem")))
		Check(t, os.Rename(c.Truststore, filepath.Join(dir, name+".crt")))
	}
	tb := asTB{T: t}
	ca := ssltest.NewCA(tb, "ca")
	for _, name := range append([]string{"server"}, securedUsers...) {
		keep(name, ca.Issue(tb, name))
	}
	var trusted []byte
	for name, authority := range map[string]*ssltest.CA{"ca": ca, "issuer": ssltest.NewCA(tb, "issuer")} {
		text, err := os.ReadFile(authority.Truststore)
		Check(t, err)
		trusted = append(trusted, text...)
		keep(name, authority.Certificate)
	}
	Check(t, os.WriteFile(filepath.Join(dir, "trusted.crt"), trusted, 0o600))
	return dir
})
