package check

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

func TestAddressOfAnotherMachine(t *testing.T) {
	if err := couldListen("192.0.2.1:9093"); err == nil {
		t.Error("kcoord could listen there")
	}
}

func TestToolsUseTheSharedPort(t *testing.T) {
	planned := load(t, "upstream=127.0.0.1:19093", "listen=0.0.0.0:9093", "advertise=kafka1:9093", "sidecar.takes.port=true", "sidecar.broker.user=0")
	c := &checker{config: planned, found: make([]Finding, 1)}
	c.addGrant("Describe", onCluster)
	if got := c.found[0].Command; !strings.Contains(got, "--bootstrap-server kafka1:9093 ") {
		t.Error(got)
	}
}

func TestMissingOldStoreIsReportedOnce(t *testing.T) {
	planned := load(t, "upstream=127.0.0.1:19093", "listeners=SSL://0.0.0.0:9093", "advertise=kafka1:9093", "sidecar.takes.port=true", "sidecar.broker.user=0",
		"ssl.keystore.location=/missing.p12")
	c := &checker{config: planned, unmoved: []string{"SSL"}}
	c.compareWith(config.OwnBroker{Running: brokersettings.Running{OfBroker: map[string]string{"listener.name.ssl.ssl.keystore.location": "/renewed.p12"}}})
	_, cause := ssl.Open(planned.Listeners[0].SSL)
	other := Finding{Level: Fail, Text: "A check fails: another problem."}
	got := Merge(c.found, []Finding{{Level: Fail, Text: fmt.Sprintf("A check fails: kcoord could not start again (%v): keep that file.", cause)}, other})
	if len(got) != 2 || !strings.HasPrefix(got[0].Text, "kcoord could not start (") || got[1] != other {
		t.Errorf("%+v", got)
	}
}

func TestSettingsFromTheCommandLine(t *testing.T) {
	store := ssltest.NewCA(t, "ca").Issue(t, "broker").Keystore
	planned := load(t, "upstream=127.0.0.1:19093", "listeners=SSL://0.0.0.0:9093", "advertise=kafka1:9093", "sidecar.takes.port=true", "sidecar.broker.user=0",
		"ssl.keystore.location="+store)
	c := &checker{config: planned, unmoved: []string{"SSL"}}
	c.compareWith(config.OwnBroker{Running: brokersettings.Running{
		Static:   map[string]string{"advertised.listeners": "SSL://public1:9093"},
		OfBroker: map[string]string{"listener.name.ssl.ssl.keystore.location": "/missing.p12"},
	}})
	c.listenersTLS(t.Context())
	expect(t, c.found, Fail, "advertises public1:9093")
	expect(t, c.found, Fail, "/missing.p12")
}

func TestGrantAvoidsTheClosedPort(t *testing.T) {
	planned := load(t, "sidecar.takes.port=true", "sidecar.broker.user=0", "listeners=SSL://:9093,PLAINTEXT://:9091", "advertised.listeners=SSL://kafka1:9093,PLAINTEXT://kafka1:9091",
		"upstream=127.0.0.1:19093", "listener.name.plaintext.upstream=127.0.0.1:19091", "ssl.keystore.location=/broker.p12")
	c := &checker{config: planned}
	c.hiddenSettings(1, "PLAINTEXT")
	expect(t, c.found, Fail, "the port of listener SSL stays closed")
	if got := c.found[0].Command; !strings.Contains(got, "--bootstrap-server kafka1:9091 ") {
		t.Error(got)
	}
}

func TestStoreMayBeRenewedWhileTheBrokerIsDown(t *testing.T) {
	expired := ssltest.NewCA(t, "ca").Sign(t, &x509.Certificate{NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(-time.Hour)})
	listener := []string{"listeners=SSL://:9093", "ssl.keystore.location=" + expired.Keystore}
	expect(t, checkKeystores(t, listener...), Fail, "expired on")
	expect(t, checkKeystores(t, append(listener, "advertised.listeners=SSL://kafka1:9093", "sidecar.takes.port=true", "sidecar.broker.user=0")...), Warn, "expired on")
}

func TestOnlyTheRenewedCertificateMustBeValid(t *testing.T) {
	t.Parallel()
	ca, broker := ssltest.NewCA(t, "ca"), startBroker(t)
	expired := ca.Sign(t, &x509.Certificate{NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(-time.Hour)})
	renewed := ca.Issue(t, "broker").Keystore
	broker.ControlKey(kmsg.DescribeConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{Configs: []kmsg.DescribeConfigsResponseResourceConfig{
			{Name: "listener.name.ssl.ssl.keystore.location", Value: &renewed, Source: kmsg.ConfigSourceDynamicBrokerConfig},
		}}}
		return resp, nil, r.(*kmsg.DescribeConfigsRequest).IncludeSynonyms
	})
	planned := load(t, "upstream="+broker.ListenAddrs()[0], "listeners=SSL://"+freeport.Address(), "sidecar.takes.port=true",
		fmt.Sprint("sidecar.broker.user=", os.Geteuid()), "ssl.keystore.location="+expired.Keystore)
	found := All(t.Context(), planned, "", nil, nil)
	expect(t, found, Warn, "The certificate in ssl.keystore (CN=broker) expires on")
	if i := slices.IndexFunc(found, func(f Finding) bool { return strings.Contains(f.Text, "expired") }); i >= 0 {
		t.Error(found[i])
	}
}

func TestListenerThatAdmitsOnlyBrokers(t *testing.T) {
	t.Parallel()
	ca := ssltest.NewCA(t, "ca")
	server := ca.Issue(t, "broker")
	certificate, err := tls.LoadX509KeyPair(server.Keystore, server.Keystore)
	if err != nil {
		t.Fatal(err)
	}
	const own = "listener.name.brokers."
	mutualTLS := &tls.Config{Certificates: []tls.Certificate{certificate}, ClientAuth: tls.RequireAnyClientCert}
	for protocol, c := range map[string]struct {
		broker   []kfake.Opt
		settings []string
	}{
		"SASL_PLAINTEXT": {[]kfake.Opt{kfake.EnableSASL(), kfake.Superuser("PLAIN", "broker", "secret")}, nil},
		"SSL": {[]kfake.Opt{kfake.TLS(mutualTLS)}, []string{
			own + "ssl.keystore.location=" + server.Keystore, own + "ssl.truststore.location=" + ca.Truststore, own + "ssl.client.auth=required",
			"upstream.ssl.truststore.location=" + ca.Truststore, "upstream.issuer.ssl.keystore.location=" + ca.Keystore,
		}},
	} {
		planned := load(t, append(c.settings, "sidecar.takes.port=true", fmt.Sprint("sidecar.broker.user=", os.Geteuid()),
			"listeners=PLAINTEXT://"+freeport.Address()+",BROKERS://"+freeport.Address(), "listener.security.protocol.map=BROKERS:"+protocol,
			"upstream="+startBroker(t).ListenAddrs()[0], own+"upstream="+startBroker(t, c.broker...).ListenAddrs()[0], own+"upstream.security.protocol="+protocol)...)
		checker := &checker{config: planned}
		if !checker.connect(t.Context()) {
			t.Fatal(checker.found)
		}
		checker.listener(t.Context(), planned.Listeners[1])
		(&Site{c: checker}).Close()
		if protocol == "SSL" && checker.fronts == nil || protocol != "SSL" && checker.problem() != nil {
			t.Errorf("%s: %v", protocol, checker.found)
		}
	}
}

func TestShortReplicaLag(t *testing.T) {
	for value, warnings := range map[string]int{"10000": 1, "30000": 0, "": 0} {
		c := new(checker)
		c.replicaLag(map[string]string{"replica.lag.time.max.ms": value})
		if len(c.found) != warnings {
			t.Errorf("%q: %v", value, c.found)
		}
	}
}
