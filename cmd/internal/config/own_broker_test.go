package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
)

const ofClient = "listener.name.client."

// sidecarWith returns settings like those of kcoord init, for a broker's file with some more lines. The lines in yaml replace
// those of init.
func sidecarWith(t *testing.T, file, yaml string) (Config, BrokersFile) {
	t.Helper()
	folder := t.TempDir()
	settings := map[string]string{
		"properties": "server.properties", "sidecar.takes.port": "true", "sidecar.broker.user": "kafka", "upstream": "127.0.0.1:19093",
		"listeners": "CLIENT://0.0.0.0:9093", "advertised.listeners": "CLIENT://kafka1:9093", "listener.security.protocol.map": "CLIENT:SSL",
		"ssl.keystore.location": Reference(ofClient + keystoreKey), "ssl.truststore.location": Reference(truststoreKey),
	}
	for key, value := range pairs(yaml) {
		settings[key] = value
	}
	var text strings.Builder
	for key, value := range settings {
		fmt.Fprintf(&text, "%s: %q\n", key, value)
	}
	file = "ssl.keystore.location=/broker.p12 ssl.truststore.location=/trusted.pem " + file
	for name, text := range map[string]string{"kcoord.yaml": text.String(), "server.properties": strings.ReplaceAll(file, " ", "\n")} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := Load(Sources{YAML: filepath.Join(folder, "kcoord.yaml")})
	if err != nil {
		t.Fatal(err)
	}
	f, err := c.ReadBrokersFile()
	if err != nil {
		t.Fatal(err)
	}
	return c, f
}

func pairs(text string) map[string]string {
	all := map[string]string{}
	for _, pair := range strings.Fields(text) {
		key, value, _ := strings.Cut(pair, "=")
		all[key] = value
	}
	return all
}

// runningWith returns a broker that has started with the file of sidecarWith and some more static settings.
func runningWith(static, dynamic string) brokersettings.Running {
	const defaults = "ssl.keystore.location=/broker.p12 ssl.truststore.location=/trusted.pem ssl.client.auth= ssl.cipher.suites= " +
		"max.connections.per.ip= max.connections.per.ip.overrides= advertised.listeners=CLIENT://kafka1:9093 "
	return brokersettings.Running{Static: pairs(defaults + static), OfBroker: pairs(dynamic)}
}

func TestCompareWithOwnBroker(t *testing.T) {
	const (
		mutual  = "ssl.client.auth=required upstream.security.protocol=SSL upstream.issuer.ssl.keystore.location=/issuer.pem"
		sasl    = "listener.security.protocol.map=CLIENT:SASL_SSL upstream.security.protocol=SASL_PLAINTEXT upstream.sasl.mechanism=PLAIN upstream.sasl.username=a upstream.sasl.password=b"
		trust   = ofClient + truststoreKey
		copied  = trust + "=/copy"
		exempt  = " " + overridesKey + "=127.0.0.1:2147483647"
		noTrust = "replaces the trust store that holds kcoord's issuer"
	)
	for _, c := range []struct {
		yaml, file, static, dynamic string
		isUnmoved, isMoreOpen       bool
		want                        string
	}{
		{},
		{isUnmoved: true},
		{static: "ssl.client.auth=required", isMoreOpen: true, want: "ssl.client.auth=required for listener CLIENT"},
		{dynamic: "ssl.client.auth=requested", isMoreOpen: true, want: "ssl.client.auth=requested"},
		{yaml: mutual + " ssl.client.auth=requested", static: ofClient + "ssl.client.auth=REQUIRED", isMoreOpen: true, want: "ssl.client.auth=required"},
		{yaml: sasl, static: ofClient + "ssl.client.auth=required", isMoreOpen: true, want: "ssl.client.auth=required"},
		{yaml: sasl, static: "ssl.client.auth=required"},
		{yaml: mutual},
		{yaml: mutual, static: "ssl.client.auth=requested", want: "but kcoord has required"},
		{yaml: mutual, dynamic: "ssl.client.auth=none", want: "ssl.client.auth from kafka-configs"},
		{yaml: mutual, static: "ssl.client.auth=requested", dynamic: "ssl.client.auth=required", want: "ssl.client.auth from kafka-configs"},
		{yaml: mutual, dynamic: "ssl.client.auth=required"},
		{yaml: sasl + " " + ofClient + "ssl.client.auth=required"}, // only kcoord checks the certificates
		{yaml: "listener.security.protocol.map=CLIENT:PLAINTEXT", static: "ssl.client.auth=required"},
		{file: ofClient + "ssl.client.auth=required"}, // the broker has not restarted with this file
		{static: "listeners=OUTSIDE://127.0.0.1:19093 listener.name.outside.ssl.client.auth=required", isMoreOpen: true, want: "listener OUTSIDE"},
		{static: protocolsKey + "=CLIENT:SASL_PLAINTEXT", isMoreOpen: true, want: "asks for no login"},

		{static: "advertised.listeners=CLIENT://public1:9093", isUnmoved: true, want: "advertises public1:9093"},
		{static: "advertised.listeners=CLIENT://public1:9093", want: "advertises public1:9093"},
		{static: "advertised.listeners= listeners=CLIENT://:9093", isUnmoved: true},
		{dynamic: "listeners=CLIENT://:9093", isUnmoved: true, want: "listeners from kafka-configs"},

		{dynamic: perIPKey + "=100 " + overridesKey + "=127.0.0.1:200", want: "only 200 connections from all clients"},

		{dynamic: ofClient + keystoreKey + "=/new.p12", isUnmoved: true},
		{dynamic: ofClient + "ssl.keystore.key=", want: "cannot follow " + ofClient + "ssl.keystore.key"},

		{dynamic: trust + "=/other.pem"},
		{yaml: mutual, file: copied, static: copied},
		{yaml: mutual, file: copied, isUnmoved: true},
		{yaml: mutual, file: copied, static: copied, dynamic: copied},
		{yaml: mutual, file: copied, static: copied, dynamic: trust + "=/trusted.pem", want: noTrust},
		{yaml: mutual, file: copied, static: trust + "=/trusted.pem", want: noTrust},
		{yaml: mutual, file: copied, static: copied, dynamic: ofClient + "ssl.truststore.certificates=", want: noTrust},
		{yaml: mutual, dynamic: trust + "=/trusted.pem", isUnmoved: true, want: noTrust},
		{yaml: mutual, static: trust + "=/other.pem", isUnmoved: true, want: noTrust},

		{dynamic: perIPKey + "=40", want: "only 40 connections"},
		{dynamic: perIPKey + "=40", isUnmoved: true, want: "only 40 connections"},
		{dynamic: perIPKey + "=40" + exempt},
		{dynamic: overridesKey + "=localhost:5", want: "only 5 connections"},
		{file: perIPKey + "=40", static: perIPKey + "=40", isUnmoved: true},
		{file: perIPKey + "=40", static: perIPKey + "=40" + exempt, dynamic: overridesKey + "=10.0.0.1:5", want: "only 40 connections"},
	} {
		if c.yaml == mutual {
			c.static = "ssl.client.auth=required " + c.static
		}
		settings, file := sidecarWith(t, c.file, c.yaml)
		err := OwnBroker{file, runningWith(c.static, c.dynamic)}.Compare(settings.Listeners[0], !c.isUnmoved)
		_, isMoreOpen := errors.AsType[MoreOpenError](err)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) || isMoreOpen != c.isMoreOpen {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestRunningTLS(t *testing.T) {
	const own = "ssl.keystore.location=/own.pem"
	for _, c := range []struct{ yaml, static, dynamic, want string }{
		{want: "/broker.p12 /trusted.pem"},
		{static: "ssl.keystore.location=/override.p12 ssl.truststore.location=/override.pem", want: "/override.p12 /override.pem"},
		{static: ofClient + truststoreKey + "=/copy ssl.cipher.suites=SUITE", want: "/broker.p12 /trusted.pem SUITE"},
		{dynamic: ofClient + keystoreKey + "=/new.p12", want: "/new.p12 /trusted.pem"},
		{dynamic: "listener.name.other." + keystoreKey + "=/new.p12", want: "/broker.p12 /trusted.pem"},
		{yaml: own, want: "/own.pem /trusted.pem"},
		{yaml: own, dynamic: ofClient + keystoreKey + "=/new.p12", want: "/new.p12 /trusted.pem"},
	} {
		settings, file := sidecarWith(t, "", c.yaml)
		s := settings.RunningTLS(settings.Listeners[0], OwnBroker{file, runningWith(c.static, c.dynamic)})
		if got := strings.TrimSpace(s.KeystoreLocation + " " + s.TruststoreLocation + " " + s.CipherSuites); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestRunningClientAuth(t *testing.T) {
	const hop = "upstream.security.protocol=SSL upstream.issuer.ssl.keystore.location=/issuer.pem "
	follows := hop + ofClient + clientAuthKey + "=" + Reference(ofClient+clientAuthKey)
	for _, c := range []struct{ yaml, static, dynamic, want string }{
		{yaml: follows, static: "ssl.client.auth=REQUIRED", want: "required"},
		{yaml: follows, static: "ssl.client.auth=required " + ofClient + "ssl.client.auth=requested", want: "requested"},
		{yaml: follows, want: "none"},
		{yaml: follows, static: "ssl.client.auth=required", dynamic: "ssl.client.auth=none", want: "required"},
		{yaml: follows, dynamic: "ssl.client.auth=required", want: "required"},
		{yaml: hop + "ssl.client.auth=required", want: "required"},
	} {
		settings, file := sidecarWith(t, "ssl.client.auth=requested", c.yaml)
		if got := settings.RunningTLS(settings.Listeners[0], OwnBroker{file, runningWith(c.static, c.dynamic)}).ClientAuth; got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestFollowLimits(t *testing.T) {
	for _, c := range []struct{ yaml, file, static, dynamic, want string }{
		{want: "2147483647 map[]"},
		{file: perIPKey + "=10", static: perIPKey + "=20 " + overridesKey + "=a:1,127.0.0.1:2147483647", want: "20 map[a:1]"},
		{file: perIPKey + "=10", want: "2147483647 map[]"},
		{yaml: perIPKey + "=10", static: perIPKey + "=20", want: "10 map[]"},
		{yaml: perIPKey + "=10 " + overridesKey + "=a:0,localhost:3", dynamic: perIPKey + "=20 " + overridesKey + "=b:2,127.0.0.1:99999", want: "20 map[b:2 localhost:3]"},
	} {
		settings, _ := sidecarWith(t, c.file, c.yaml)
		followed := settings.FollowLimits(runningWith(c.static, c.dynamic))
		if got := fmt.Sprint(followed.MaxConnectionsPerIP, " ", followed.MaxConnectionsOfHost); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
