package config

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/internal/cluster/login"
)

// loadClient loads the settings of a watch from a client's file, whose lines are separated by |.
func loadClient(t *testing.T, lines string, env ...string) Config {
	t.Helper()
	t.Chdir(t.TempDir())
	if err := os.WriteFile("c", []byte(strings.ReplaceAll(lines, "|", "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Load(Sources{CommandConfig: "c", WatchesOnly: true, Env: env})
	if err != nil {
		t.Fatalf("%s: %v", lines, err)
	}
	return c
}

func TestKeysOfLibrdkafka(t *testing.T) {
	const tls, oauth = "|security.protocol=ssl", "|sasl.mechanisms=OAUTHBEARER|security.protocol=sasl_ssl"
	for _, tc := range []struct{ lines, env, want string }{
		{"metadata.broker.list=a, SSL://b:1", "", "Servers:[a:9092 b:1]"},
		{"ssl.ca.location=c" + tls, "", "TruststoreLocation:c "},
		{"ssl.ca.location=c|ssl.truststore.location=" + tls, "", "TruststoreLocation:c "},
		{"upstream.ssl.truststore.location=c" + tls, "", "TruststoreLocation:c "},
		{"ssl.ca.location=probe" + tls, "", "TruststoreLocation: "},
		{"ssl.ca.pem=A" + tls, "", "TruststoreCertificates:A "},
		{"ssl.certificate.location=A|ssl.key.location=B" + tls, "", "KeystoreLocation:A "},
		{"ssl.certificate.pem=A|ssl.key.pem=B" + tls, "", "KeystoreKey:B KeystoreCertificateChain:A "},
		{"ssl.endpoint.identification.algorithm=none" + tls, "", "SkipEndpointIdentification:true"},
		{"sasl.oauthbearer.client.id=A|sasl.oauthbearer.client.secret=B" + oauth, "", "ClientID:A ClientSecret:B "},
		{`sasl.oauthbearer.extensions=a=1,b="|https.ca.location=A` + oauth, "", ` required extension_a="1" extension_b="\"" ssl.truststore.location="A";`},

		// These files worked while kcoord ignored librdkafka's keys and the addresses.
		{"bootstrap.servers={{ a:b }}", "KCOORD_UPSTREAM=b:1", "Servers:[b:1]"},
		{"ssl.truststore.location=A|ssl.ca.location=c" + tls, "", "TruststoreLocation:A "},
		{"ssl.truststore.certificates=A|ssl.ca.location=c" + tls, "", "TruststoreLocation: "},
		{"ssl.ca.location=c" + tls, "KCOORD_UPSTREAM_SSL_TRUSTSTORE_LOCATION=A", "TruststoreLocation:A "},
		{"ssl.ca.location=none" + tls, "", "TruststoreLocation: "},
	} {
		account := loadClient(t, tc.lines, tc.env).Account
		if got := fmt.Sprintf("Servers:%v %+v %+v", account.Servers, account.SSL, account.SASL); !strings.Contains(got, tc.want) {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
	if _, err := login.Mechanism(loadClient(t, "sasl.oauthbearer.config=principal=a scope=b,c"+oauth).Account.SASL); err != nil {
		t.Error(err)
	}
}

func TestIgnoredKeysOfClients(t *testing.T) {
	c := loadClient(t, "acks=hunter2|hunter2|Hunter2+a== b|ssl.ca.locaton=hunter2|sasl.password=hunter2")
	const want = `[ignoring these keys in c: sasl.password (the file has no security.protocol), acks, the one in line 2, the one in line 3, ` +
		`ssl.ca.locaton (did you mean "ssl.ca.location"?)]`
	if got := fmt.Sprint(c.Warnings); got != want {
		t.Errorf("got %s", got)
	}
}

func TestWarningsOfClientFiles(t *testing.T) {
	const plain = "|security.protocol=SASL_SSL|sasl.mechanism=PLAIN|sasl.username=a|sasl.password=b"
	for _, tc := range []struct{ lines, env, want string }{
		{"sasl.password=|my.secret:x", "", "the one in line 2"},
		{"sasl.kerberos.keytab=${env:NONE}" + plain, "", "only for GSSAPI"},
		{`security.protocol=SASL_SSL|sasl.jaas.config=Krb5LoginModule required useTicketCache=true renewTGT="true";`, "", "let another program renew it"},
		{"ssl.ca.location=none" + plain, "", "trusts the system's authorities"},
		{"bootstrap.servers=a:1", "KCOORD_UPSTREAM=b:1", "ignoring bootstrap.servers"},
	} {
		if got := fmt.Sprint(loadClient(t, tc.lines, tc.env).Warnings); !strings.Contains(got, tc.want) {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}

func TestSpelling(t *testing.T) {
	const unchanged = " admin.ssl.truststore.location /a/sasl.mechanism"
	for _, tc := range []struct{ lines, env, want string }{
		{"security.protocol=SSL", "", "ssl.truststore.location, sasl.mechanism."},
		{"sasl.mechanisms=PLAIN", "", "ssl.ca.location, sasl.mechanisms."},
		{"security.protocol=SSL|ssl.ca.location=c", "KCOORD_UPSTREAM_SASL_MECHANISM=PLAIN", "ssl.ca.location, upstream.sasl.mechanism."},
		{"", "KCOORD_UPSTREAM_SECURITY_PROTOCOL=SSL", "upstream.ssl.truststore.location, upstream.sasl.mechanism."},
	} {
		spelling := loadClient(t, tc.lines, tc.env).Account.Spelling
		if got := spelling.Text(spelling.Text("upstream.ssl.truststore.location, sasl.mechanism." + unchanged)); got != tc.want+unchanged {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}
