package config

import (
	"fmt"
	"strings"
	"testing"
)

// flags converts KEY=VALUE pairs that are separated by spaces.
func flags(pairs string) (all []Setting) {
	for pair := range strings.FieldsSeq(pairs) {
		key, value, _ := strings.Cut(pair, "=")
		all = append(all, Setting{Key: key, Value: value, Source: "as --set"})
	}
	return all
}

func TestListenersOverrideGeneralSettings(t *testing.T) {
	c := load(t, Sources{
		Env: []string{"KCOORD_LISTENER_NAME_SASL_SSL_SSL_KEY_PASSWORD=own", "KCOORD_LISTEN=:9", "KCOORD_TOKEN=x", "KCOORD_TLS_CA=x"},
		YAML: write(t, t.TempDir(), "a.yaml", `
listeners: ["SASL_SSL://:1", "my-certs://:2"]
advertised.listeners: MY-CERTS://k:2
listener.security.protocol.map: my-certs:ssl
ssl: {keystore.location: /k, key.password: general, client.auth: required}
gateway: {listen: "1=:11", advertise: "1=k:11"}
upstream: b:1
upstream.security.protocol: sasl_plaintext
listener.name.my-certs:
  gateway.listen: 1=:12
  upstream: {bootstrap.servers: "b:2", security.protocol: SSL, issuer.ssl.keystore.location: /ca}
`),
	})
	c, _ = c.Reload(c)
	for i, want := range []string{
		"SASL_SSL SASL_SSL :1  own none [b:1] SASL_PLAINTEXT upstream.issuer. map[1:k:11]",
		"MY-CERTS SSL :2 k:2 general required [b:2] SSL listener.name.my_certs.upstream.issuer. map[]",
	} {
		l, up := c.Listeners[i], c.Listeners[i].Upstream
		got := fmt.Sprintln(l.Name, l.Protocol, l.Listen, l.Advertise, l.SSL.KeyPassword, l.SSL.ClientAuth, up.Servers, up.Protocol, up.Issuer.Prefix, l.GatewayAdvertise.Nodes)
		if got != want+"\n" {
			t.Errorf("got  %swant %s", got, want)
		}
	}
	if c.Listen != ":1" || !c.Authorize || len(c.Warnings) != 1 {
		t.Errorf("listen %s, authorize %t, warnings %q", c.Listen, c.Authorize, c.Warnings)
	}
}

func TestFirstListener(t *testing.T) {
	for _, tc := range []struct{ env, flags, want string }{
		{"", "upstream=b:1", "PLAINTEXT 127.0.0.1:9092 false"},
		{"", "upstream=b:1 authorization.enable=true", "PLAINTEXT 127.0.0.1:9092 true"},
		{"", "upstream=b:1 upstream.security.protocol=SASL_PLAINTEXT listen=a:1", "SASL_PLAINTEXT a:1 true"},
		{"KCOORD_LISTENERS=SSL://a:1", "listen=a:2 ssl.keystore.location=k", "SSL a:2 false"},
		{"KCOORD_LISTEN=a:1", "listeners=SSL://a:2 ssl.keystore.location=k upstream=b:1", "SSL a:2 true"},
	} {
		c := load(t, Sources{Env: []string{tc.env}, Flags: flags(tc.flags)})
		if got := fmt.Sprintf("%s %s %t", c.Listeners[0].Protocol, c.Listeners[0].Listen, c.Authorize); got != tc.want {
			t.Errorf("%s %s: got %s, want %s", tc.env, tc.flags, got, tc.want)
		}
	}
}

func TestRefusedSecuritySettings(t *testing.T) {
	const two = "listeners=PLAINTEXT://a:1,SSL://a:2 ssl.keystore.location=k "
	for _, tc := range [][2]string{
		{"listeners=A://a:1", "listener.security.protocol.map"},
		{"listeners=SSL://a:1,ssl://a:2", "different names"},
		{"listeners=SSL://a:1", "no key store"},
		{"ssl.keystore.location=k", "without a TLS listener"},
		{"listeners=SASL_PLAINTEXT://a:1", "both or neither"},
		{two + "upstream.security.protocol=SASL_SSL", "both or neither"},
		{two + "upstream.security.protocol=SSL ssl.client.auth=requested", "upstream.issuer."},
		{two + "listen=a:3", "contradicts listeners"},
		{two + "advertise=a:3", "ambiguous"},
		{two + "http=:2", "listener SSL and http"},
		{two + "listener.name.ssl.upstream=a:1", "must be the broker's address"},
		{two + "listener.name.ssl.upstream=", "listener.name.ssl.upstream is empty"},
		{two + "gateway.listen=1=a:3", "set listener.name.ssl.gateway.listen"},
		{two + "gateway.listen=1=a:3 listener.name.ssl.gateway.listen=1=a:3", "uses that port"},
		{two + "listener.name.tls.ssl.client.auth=required", "unknown listener"},
		{two + "listener.name.ssl.ssl.client.aut=required", "did you mean listener.name.ssl.ssl.client.auth?"},
		{"advertised.listeners=SSL://a:1", "unknown listener"},
		{"ssl.keystore.pasword=x", "did you mean ssl.keystore.password?"},
		{"ssl.principal.mapping.rules=DEFAULT", "the broker maps"},
		{"admin.ssl.provider=SunJSSE", "Java"},
		{"listener.name.a.sasl.enabled.mechanisms=PLAIN", "the broker checks"},
		{"sasl.jaas.config=x", "upstream.sasl.jaas.config"},
		{"upstream.sasl.kerberos.kinit.cmd=kinit", "Kerberos"},
		{"admin.ssl.client.auth=required", "needs a key store"},
		{"quorum.ssl.client.auth=none", "required"},
	} {
		if _, err := Load(Sources{Flags: flags("upstream=b:1 " + tc[0])}); err == nil || !strings.Contains(err.Error(), tc[1]) {
			t.Errorf("%s: got %v, want %q", tc[0], err, tc[1])
		}
	}
}

func TestSecurityOfTheBrokerIsIgnored(t *testing.T) {
	c, err := loadLines(t, "listeners=SSL://a:1\nssl.keystore.location=k\nssl.provider=x\nsuper.users=User:a\nlistener.name.a.plain.sasl.jaas.config=x")
	if err != nil || c.Listeners[0].Protocol != Plaintext || len(c.Ignored) != 5 {
		t.Errorf("ignored %v: %v", c.Ignored, err)
	}
	if _, err := loadLines(t, "listener.name.a.upstream=b:1"); err == nil {
		t.Error("a setting that only kcoord has was ignored")
	}
}

func TestErrorsHideSecrets(t *testing.T) {
	dir := t.TempDir()
	for i, sources := range []Sources{
		{Flags: flags("ssl.key.pasword=hunter2")},
		{Flags: flags("ssl.key.password:hunter2=")},
		{Flags: flags("upstream.security.protocol=SSL,upstream.sasl.password=hunter2")},
		{Flags: flags("upstream=me:hunter2@b:1")},
		{YAML: write(t, dir, "1", "ssl.key.password: *hunter2")},
		{YAML: write(t, dir, "2", "ssl: {key.password:hunter2}")},
		{YAML: write(t, dir, "3", "ssl: {key.password: a,hunter2}")},
		{YAML: write(t, dir, "4", "ssl.key.location: -----BEGIN PRIVATE KEY----- hunter2")},
		{Properties: write(t, dir, "5", "upstream.ssl.keystore.key=-----BEGIN PRIVATE KEY-----\nhunter2==")},
		{Properties: write(t, dir, "6", `upstream.sasl.password=\uhunter2`)},
	} {
		if _, err := Load(sources); err == nil || strings.Contains(err.Error(), "hunt") {
			t.Errorf("case %d: %v", i, err)
		}
	}
}

func TestOutputHidesSecrets(t *testing.T) {
	plain := load(t, Sources{})
	c := load(t, Sources{Flags: flags("upstream.sasl.jaas.config=hunter2 listener.name.plaintext.upstream.ssl.key.password=hunter2")})
	_, added := plain.Reload(c)
	_, removed := c.Reload(plain)
	output := fmt.Sprint(added, removed)
	for _, key := range c.Keys() {
		output += fmt.Sprint(c.Explain(key))
	}
	if strings.Contains(output, "hunter2") || strings.Count(output, hidden) != 6 {
		t.Error(output)
	}
}

func TestOwnListenersInPropertiesCauseWarning(t *testing.T) {
	for text, want := range map[string]int{"listeners=SSL://:1\nupstream=b:1": 1, "listeners=SSL://:1": 0, "upstream=b:1": 0} {
		if c := load(t, Sources{Properties: write(t, t.TempDir(), "a.properties", text)}); len(c.Warnings) != want {
			t.Errorf("%q: warnings %q", text, c.Warnings)
		}
	}
}
