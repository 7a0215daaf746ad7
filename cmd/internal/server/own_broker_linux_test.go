package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
	"github.com/kcoord/kcoord/internal/net/localuser"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// fakeSettings answers a broker's requests about its settings. It accepts every change.
type fakeSettings struct {
	mu              sync.Mutex
	static, dynamic map[string]string
	deniesChanges   bool
	deniesReading   bool
	failsReading    bool
	listsNoBrokers  bool
}

func (f *fakeSettings) edit(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fakeSettings) serve(broker *kfake.Cluster) {
	control := func(key kmsg.Key, answer func(kmsg.Request) kmsg.Response) {
		broker.ControlKey(key.Int16(), func(req kmsg.Request) (resp kmsg.Response, _ error, _ bool) {
			broker.KeepControl()
			f.edit(func() { resp = answer(req) })
			if resp != nil {
				resp.SetVersion(req.GetVersion())
			}
			return resp, nil, resp != nil
		})
	}
	codeIf := func(isDenied bool) int16 { return map[bool]int16{true: kerr.ClusterAuthorizationFailed.Code}[isDenied] }
	control(kmsg.Metadata, func(kmsg.Request) kmsg.Response {
		if !f.listsNoBrokers {
			return nil
		}
		return &kmsg.MetadataResponse{ClusterID: new("one"), ControllerID: -1}
	})
	control(kmsg.DescribeConfigs, func(r kmsg.Request) kmsg.Response {
		req := r.(*kmsg.DescribeConfigsRequest)
		if !req.IncludeSynonyms {
			return nil
		}
		all := kmsg.DescribeConfigsResponseResource{ResourceName: req.Resources[0].ResourceName, ErrorCode: codeIf(f.deniesReading)}
		if f.failsReading {
			all.ErrorCode = kerr.UnknownServerError.Code
		}
		for source, values := range map[kmsg.ConfigSource]map[string]string{kmsg.ConfigSourceStaticBrokerConfig: f.static, kmsg.ConfigSourceDynamicBrokerConfig: f.dynamic} {
			for key, value := range values {
				all.Configs = append(all.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: key, Value: &value, Source: source})
			}
		}
		return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{all}}
	})
	control(kmsg.IncrementalAlterConfigs, func(r kmsg.Request) kmsg.Response {
		req, resp := r.(*kmsg.IncrementalAlterConfigsRequest), kmsg.NewPtrIncrementalAlterConfigsResponse()
		for _, r := range req.Resources {
			resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: codeIf(f.deniesChanges)})
			for _, c := range r.Configs {
				if !req.ValidateOnly && !f.deniesChanges {
					f.dynamic[c.Name] = *c.Value
				}
			}
		}
		return resp
	})
	control(kmsg.AlterConfigs, func(r kmsg.Request) kmsg.Response {
		req := r.(*kmsg.AlterConfigsRequest)
		if !req.ValidateOnly {
			clear(f.dynamic)
			for _, c := range req.Resources[0].Configs {
				f.dynamic[c.Name] = *c.Value
			}
		}
		return &kmsg.AlterConfigsResponse{Resources: []kmsg.AlterConfigsResponseResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: req.Resources[0].ResourceName}}}
	})
}

// movedMachine is a sidecar with the settings of kcoord init, whose broker has moved.
type movedMachine struct {
	machine
	*fakeSettings
	t      *testing.T
	node   *testNode
	broker *kfake.Cluster
}

// newMovedMachine starts a broker and its sidecar. The parameter more returns further lines for the broker's file, and further
// settings for the sidecar.
func newMovedMachine(t *testing.T, more func(*movedMachine) (lines, settings string)) *movedMachine {
	m, folder := &movedMachine{machine: newMachine(t), t: t}, t.TempDir()
	m.fakeSettings = &fakeSettings{static: map[string]string{}, dynamic: map[string]string{}}
	lines, settings := "", ""
	if more != nil {
		lines, settings = more(m)
	}
	lines = "ssl.keystore.location=" + m.certificate.Keystore + "\n" + lines
	for _, line := range strings.Fields(lines) {
		key, value, _ := strings.Cut(line, "=")
		m.static[key] = value
	}
	for name, text := range map[string]string{
		"server.properties": lines,
		"kcoord.yaml":       "properties: server.properties\nlistener.name.ssl.ssl.keystore.location: ${properties:listener.name.ssl.ssl.keystore.location}",
	} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m.restartBroker()
	m.node = m.startSidecar(t, os.Geteuid(), "PLAINTEXT config="+folder+"/kcoord.yaml "+settings)
	return m
}

func (m *movedMachine) restartBroker() {
	if m.broker != nil {
		m.broker.Close()
	}
	m.broker = m.startBroker(m.t, m.loopback, false)
	m.serve(m.broker)
}

// alter sets keys for one broker, or for all if broker is "". It returns the error's name and message, or "".
func (m *movedMachine) alter(broker string, pairs ...string) string {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: broker}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	nc := m.connect(m.t, true)
	defer nc.Close()
	req := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}
	result := must(rawclient.Do(rawclient.New(nc), req, &kmsg.IncrementalAlterConfigsResponse{Version: 1})).Resources[0]
	if result.ErrorCode == 0 {
		return ""
	} else if result.ErrorMessage == nil {
		return kerr.TypedErrorForCode(result.ErrorCode).Message
	}
	return kerr.TypedErrorForCode(result.ErrorCode).Message + " " + *result.ErrorMessage
}

func (m *movedMachine) expectAccepted(broker string, pairs ...string) {
	m.t.Helper()
	if got := m.alter(broker, pairs...); got != "" {
		m.t.Fatalf("%s: %s", pairs, got)
	}
}

func (m *movedMachine) expectRefused(broker, pair, want string) {
	m.t.Helper()
	key, value, _ := strings.Cut(pair, "=")
	if got := m.alter(broker, pair); !strings.Contains(got, want) {
		m.t.Errorf("%s: got %q, want %q", pair, got, want)
	}
	m.edit(func() {
		if m.dynamic[key] == value {
			m.t.Errorf("%s has reached the broker", pair)
		}
	})
}

func (m *movedMachine) expectCertificate(want ssltest.Certificate) {
	m.t.Helper()
	eventually(m.t, func() error {
		nc := m.connect(m.t, true)
		defer nc.Close()
		return expect("the certificate fits", nc.(*tls.Conn).ConnectionState().PeerCertificates[0].Equal(want.Leaf), true)
	})
}

const keystoreOfListener = "listener.name.ssl.ssl.keystore.location"

func TestRenewalWithKafkaConfigs(t *testing.T) {
	t.Parallel()
	m := newMovedMachine(t, nil)
	local := func() *x509.Certificate { return &x509.Certificate{DNSNames: []string{"localhost"}} }
	for pair, want := range map[string]string{
		keystoreOfListener + "=/missing.p12": "POLICY_VIOLATION kcoord refuses this change: listener SSL cannot use the new settings",
		keystoreOfListener + "=" + m.ca.Sign(t, &x509.Certificate{DNSNames: []string{"other"}}).Keystore: "does not name localhost",
		keystoreOfListener + "=" + ssltest.NewCA(t, "other").Sign(t, local()).Keystore:                   "does not trust the new certificate",
		"listener.name.ssl.ssl.keystore.key=TEXT":                                                        "name a file in " + keystoreOfListener,
		"ssl.client.auth=required":                                                                       "set up mutual TLS in kcoord",
		"listeners=SSL://:9093":                                                                          "change server.properties instead",
	} {
		m.expectRefused("0", pair, want)
	}
	m.expectAccepted("0", keystoreOfListener+"="+m.certificate.Keystore)

	renewed := m.ca.Sign(t, local())
	m.expectAccepted("0", keystoreOfListener+"="+renewed.Keystore, "listener.name.ssl.ssl.keystore.type=PEM")
	m.expectCertificate(renewed)
	eventually(t, func() error { return m.node.serves("/readyz", "ok\n") })

	if err := os.Remove(m.certificate.Keystore); err != nil {
		t.Fatal(err)
	}
	expectFailure(t, m.node, "/readyz", "kcoord could not start again")

	m.edit(func() { m.deniesChanges = true })
	if got := m.alter("0", keystoreOfListener+"=/missing.p12"); got != "CLUSTER_AUTHORIZATION_FAILED" {
		t.Errorf("a client without the right gets %q", got)
	}
}

func TestMetricOmitsTheCertificateThatTheBrokerHasReplaced(t *testing.T) {
	t.Parallel()
	var renewed ssltest.Certificate
	m := newMovedMachine(t, func(m *movedMachine) (string, string) {
		renewed = m.ca.Sign(t, &x509.Certificate{DNSNames: []string{"localhost"}})
		m.dynamic[keystoreOfListener], m.failsReading = renewed.Keystore, true
		return "", ""
	})
	series := func(c ssltest.Certificate) string {
		return fmt.Sprintf(`kcoord_certificate_expiry_timestamp_seconds{serial="%x"`, c.Leaf.SerialNumber)
	}
	eventually(t, func() error { return m.node.serves("/metrics", "kcoord_") })
	if m.node.serves("/metrics", series(m.certificate)) == nil {
		t.Error("the metric shows the certificate of the broker's file before the broker has shown its settings")
	}
	m.edit(func() { m.failsReading = false })
	eventually(t, func() error { return m.node.serves("/metrics", series(renewed)) })
}

func TestReloadOfTheTrustStore(t *testing.T) {
	t.Parallel()
	const key = "listener.name.ssl.ssl.truststore.location"
	m := newMovedMachine(t, func(m *movedMachine) (string, string) {
		return key + "=/copy.pem", "ssl.client.auth=requested ssl.truststore.location=" + m.ca.Truststore
	})
	m.expectRefused("0", key+"=/other.pem", "put the clients' authorities into "+m.ca.Truststore)
	m.expectAccepted("0", key+"="+m.ca.Truststore)
	m.edit(func() {
		if m.dynamic[key] != "/copy.pem" {
			t.Errorf("the broker has %q", m.dynamic)
		}
	})
}

func TestLimitForEachHost(t *testing.T) {
	t.Parallel()
	m := newMovedMachine(t, nil)
	m.expectRefused("", "max.connections.per.ip=40", "add 127.0.0.1:2147483647 to max.connections.per.ip.overrides")
	m.expectAccepted("0", "max.connections.per.ip=40", "max.connections.per.ip.overrides=127.0.0.1:2147483647,127.0.0.2:0")
	eventually(t, func() error {
		dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
		nc, err := tls.DialWithDialer(dialer, "tcp", fmt.Sprint("127.0.0.1:", m.port), &tls.Config{InsecureSkipVerify: true})
		if err == nil {
			nc.Close()
			return errors.New("a host without connections is admitted")
		}
		return nil
	})

	// AlterConfigs deletes the keys that it does not name.
	req := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "0", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "max.connections.per.ip", Value: new("50")}},
	}}}
	if got := must(rawclient.Do(rawclient.New(m.connect(t, true)), req, &kmsg.AlterConfigsResponse{})).Resources[0]; got.ErrorCode != kerr.PolicyViolation.Code {
		t.Errorf("AlterConfigs gets %+v", got)
	}
}

func TestSettingsFromTheCommandLine(t *testing.T) {
	t.Parallel()
	m := newMovedMachine(t, nil)
	m.expectCertificate(m.certificate)
	other := m.ca.Sign(t, &x509.Certificate{DNSNames: []string{"localhost"}})
	restartWith := func(key, value string) {
		m.edit(func() { m.static = map[string]string{key: value} })
		m.restartBroker()
	}
	restartWith("ssl.keystore.location", other.Keystore)
	m.expectCertificate(other)

	restartWith("advertised.listeners", "SSL://public1:9093")
	expectFailure(t, m.node, "/readyz", "the broker advertises public1:9093")

	for key, value := range map[string]string{"ssl.client.auth": "required", "listener.security.protocol.map": "SSL:SASL_PLAINTEXT"} {
		restartWith(key, value)
		expectFailure(t, m.node, "/readyz", strings.TrimPrefix(value, "SSL:"))
		m.expectClosedPort()
	}
}

func (m *movedMachine) expectClosedPort() {
	m.t.Helper()
	eventually(m.t, func() error {
		nc, err := net.Dial("tcp", m.public())
		if err == nil {
			nc.Close()
		}
		return expect("the port is open", err == nil, false)
	})
}

func TestPortWaitsForTheBrokersSettings(t *testing.T) {
	t.Parallel()
	m := newMovedMachine(t, nil)
	m.expectCertificate(m.certificate)
	m.edit(func() { m.failsReading = true })
	m.restartBroker()
	expectFailure(t, m.node, "/readyz", "stays closed until the broker shows its settings")
	m.expectClosedPort()

	m.edit(func() { m.failsReading, m.deniesReading = false, true })
	expectFailure(t, m.node, "/readyz", "grant DescribeConfigs on the cluster")
	m.expectClosedPort()

	m.edit(func() { m.deniesReading = false })
	m.restartBroker()
	m.expectCertificate(m.certificate)
}

func TestReplicationNeedsNoSettings(t *testing.T) {
	t.Parallel()
	m := newMovedMachine(t, func(*movedMachine) (string, string) { return "inter.broker.listener.name=SSL", "" })
	m.edit(func() { m.deniesReading = true })
	m.restartBroker()
	m.expectCertificate(m.certificate)
}

func TestPortOpensIfTheBrokerChecksTheCertificates(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	(&fakeSettings{deniesReading: true}).serve(m.startBroker(t, m.loopback, true))
	m.startSidecar(t, os.Geteuid(), "SSL")
	m.connect(t, true)
}

func TestOpenPortStaysOpenUntilTheSettingsArrive(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.startBroker(t, m.loopback, true)
	port := must(account.OpenSharedPort(config.Listener{Upstream: config.Upstream{Servers: []string{m.loopback}, BrokerUser: fmt.Sprint(os.Geteuid())}}))
	up := upstream.Open(upstream.Options{Dial: func(context.Context) (net.Conn, error) { return nil, net.ErrClosed }})
	defer up.Close()
	s, l := &server{upstream: up}, &clientListener{shared: &sharedPort{SharedPort: port}}
	l.IsForReplication = func() bool { return false }
	socket, _ := port.Moved()
	for _, cleared := range []*localuser.Socket{nil, &socket} {
		l.shared.cleared.Store(cleared)
		if mayOpen, err := s.mayOpenWith(l, brokerAnswer{}); mayOpen != (cleared != nil) {
			t.Errorf("cleared for %v: got %t, %v", cleared, mayOpen, err)
		}
	}
}

func TestStricterBrokerEndsOpenConnections(t *testing.T) {
	t.Parallel()
	m := newMovedMachine(t, nil)
	var idle net.Conn // it has no connection to the broker, so it outlasts the restart
	eventually(t, func() (err error) {
		idle, err = tls.Dial("tcp", m.public(), &tls.Config{InsecureSkipVerify: true})
		return err
	})
	defer idle.Close()
	m.edit(func() { m.static["ssl.client.auth"] = "required" })
	m.restartBroker()
	eventually(t, func() error {
		_ = idle.SetReadDeadline(time.Now().Add(time.Second)) // it fails only on a closed connection
		_, err := idle.Read(make([]byte, 1))
		return expect("the connection is open", errors.Is(err, os.ErrDeadlineExceeded), false)
	})
	expectFailure(t, m.node, "/readyz", "ssl.client.auth=required")
}

// A broker with ZooKeeper lists no brokers until the controller has reached it through its sidecar.
func TestRenewedCertificateBeforeTheBrokerKnowsItsCluster(t *testing.T) {
	t.Parallel()
	var renewed ssltest.Certificate
	m := newMovedMachine(t, func(m *movedMachine) (string, string) {
		renewed = m.ca.Sign(t, &x509.Certificate{DNSNames: []string{"localhost"}})
		m.listsNoBrokers, m.dynamic[keystoreOfListener] = true, renewed.Keystore
		return "broker.id=0\ninter.broker.listener.name=SSL", ""
	})
	eventually(t, func() error {
		nc, err := tls.Dial("tcp", m.public(), &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			return err
		}
		defer nc.Close()
		return expect("the certificate fits", nc.ConnectionState().PeerCertificates[0].Equal(renewed.Leaf), true)
	})
}

func TestHiddenSettingsAllowOnlyReloads(t *testing.T) {
	t.Parallel()
	m := newMovedMachine(t, nil)
	m.expectCertificate(m.certificate)
	m.edit(func() { m.deniesReading = true })
	m.expectRefused("0", keystoreOfListener+"="+m.ca.Sign(t, &x509.Certificate{DNSNames: []string{"localhost"}}).Keystore, "grant it DescribeConfigs")
	m.expectAccepted("0", keystoreOfListener+"="+m.certificate.Keystore)
}

func TestChecksThatCanChange(t *testing.T) {
	t.Parallel()
	m := newMovedMachine(t, nil)
	await := func(kind, text string) {
		t.Helper()
		eventually(t, func() error {
			status, err := adminpb.NewStatusClient(m.node.conn).DescribeStatus(t.Context(), &adminpb.DescribeStatusRequest{})
			isShown := slices.ContainsFunc(status.GetAttention(), func(p *adminpb.Problem) bool { return p.GetKind() == kind && strings.Contains(p.GetText(), text) })
			return errors.Join(err, expect("the status has "+text, isShown, true))
		})
	}
	m.expectCertificate(m.certificate)
	if err := os.WriteFile(m.certificate.Keystore, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	await("store", "cannot reload the files of")
	eventually(t, func() error { return m.node.serves("/readyz", "ok, but cannot reload") })
	m.expectCertificate(m.certificate)

	m.edit(func() { m.dynamic["max.connections.per.ip"] = "40" })
	m.alter("0", "ssl.protocol=TLS") // makes kcoord ask the broker now
	await("broker-settings", "only 40 connections")

	m.edit(func() { m.deniesReading = true })
	m.alter("0", "ssl.protocol=TLS")
	await("right", "has lost the right DescribeConfigs")
	eventually(t, func() error { return m.node.serves("/metrics", `kcoord_needs_attention{kind="right",severe="true"} 1`) })
}

func TestLostRightKeepsTheKnownSettings(t *testing.T) {
	var denial error
	b := ownBroker{changes: make(chan struct{}, 1), read: func(context.Context) (brokersettings.Running, error) {
		return brokersettings.Running{Static: map[string]string{"ssl.client.auth": "required"}}, denial
	}}
	for _, denial = range []error{nil, kerr.ClusterAuthorizationFailed} {
		if err := b.ask(t.Context(), time.Now().Add(time.Hour)); err != nil || b.since(time.Now().Add(-time.Hour)).Static == nil {
			t.Errorf("after %v, the settings are lost: %v", denial, err)
		}
	}
	if b.since(time.Now().Add(time.Hour)).Static != nil {
		t.Error("the settings outlast a restart of the broker")
	}
}
