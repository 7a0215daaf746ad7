//go:build kafka && full && linux

package securitytest

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestSidecarFollowsKafkaConfigs uses a broker with mutual TLS that has moved behind its sidecar.
func TestSidecarFollowsKafkaConfigs(t *testing.T) {
	const keystore, truststore = "listener.name.client.ssl.keystore.location", "listener.name.client.ssl.truststore.location"
	ca, nextCA, issuer, folder := ssltest.NewCA(t, "ca"), ssltest.NewCA(t, "next"), ssltest.NewCA(t, "issuer"), t.TempDir()
	trust := func(name string, authorities ...*ssltest.CA) string {
		var all []byte
		for _, a := range authorities {
			text, err := os.ReadFile(a.Truststore)
			rig.Check(t, err)
			all = append(all, text...)
		}
		rig.Check(t, os.WriteFile(filepath.Join(folder, name), all, 0o600))
		return filepath.Join(folder, name)
	}
	first, renewed, trusted := ca.Issue(t, "broker"), ca.Issue(t, "broker"), trust("trusted.pem", ca)
	b := rig.NewBrokers(t, 1, rig.Settings{
		"ssl.keystore.type": "PEM", "ssl.keystore.location": first.Keystore, "ssl.client.auth": "required",
		"ssl.truststore.type": "PEM", "ssl.truststore.location": trusted, truststore: trust("copy.pem", ca, issuer),
	})[0]
	public := b.Client.Advertised
	b.Client.Name, b.Client.Protocol, b.Client.Address = "CLIENT", "SSL", freeport.Address()
	n := rig.NewNode(t, rig.Settings{
		"sidecar.takes.port": "true", "sidecar.broker.user": fmt.Sprint(os.Geteuid()), "listeners": "CLIENT://" + public, "listener.security.protocol.map": "CLIENT:SSL",
		"ssl.keystore.location": first.Keystore, "ssl.truststore.location": trusted, "ssl.client.auth": "required",
		"upstream": b.Client.Address, "upstream.security.protocol": "SSL", "upstream.ssl.truststore.location": ca.Truststore,
		"upstream.ssl.keystore.location": ca.Issue(t, "kcoord").Keystore, "upstream.issuer.ssl.keystore.location": issuer.Keystore,
	})
	delete(n.Settings, "listen")
	b.Start()
	n.Start()
	n.AwaitReady()

	clientOf := func(authority *ssltest.CA) *tls.Config {
		return ssltest.Open(t, ssl.Settings{KeystoreLocation: authority.Issue(t, "alice").Keystore, TruststoreLocation: ca.Truststore}).ClientConfig(public)
	}
	connect := func(authority *ssltest.CA, more ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(more, kgo.SeedBrokers(public), kgo.DialTLSConfig(clientOf(authority)))...)
		rig.Check(t, err)
		t.Cleanup(client.Close)
		return client
	}
	admin := kadm.NewClient(connect(ca))
	alter := func(want error, brokers []int32, pairs ...string) {
		t.Helper()
		var changes []kadm.AlterConfig
		for _, pair := range pairs {
			key, value, _ := strings.Cut(pair, "=")
			changes = append(changes, kadm.AlterConfig{Name: key, Value: &value})
		}
		results, err := admin.AlterBrokerConfigs(testContext(t), changes, brokers...)
		rig.Check(t, err)
		if !errors.Is(results[0].Err, want) {
			t.Fatalf("%s: got %+v, want %v", pairs, results[0], want)
		}
	}
	own, all := []int32{int32(b.ID)}, []int32(nil)
	status := func(want string) {
		t.Helper()
		rig.Retry(t, want+" in the status", func() error {
			if out, err := n.Admin("status"); !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				return fmt.Errorf("got %s (error: %w)", out, err)
			}
			return nil
		})
	}

	alter(nil, own, keystore+"="+renewed.Keystore)
	rig.Await(t, "the new certificate", func() bool {
		nc, err := tls.Dial("tcp", public, clientOf(ca))
		if err != nil {
			return false
		}
		defer nc.Close()
		return nc.ConnectionState().PeerCertificates[0].Equal(renewed.Leaf)
	})
	alter(kerr.PolicyViolation, own, keystore+"="+nextCA.Issue(t, "broker").Keystore)

	trust("trusted.pem", ca, nextCA)
	alter(nil, own, truststore+"="+trusted)
	await(t, "the broker's reload", func(ctx context.Context) error {
		configs, err := admin.DescribeBrokerConfigs(ctx, own...)
		if err == nil && !slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == truststore && c.Source.String() == "DYNAMIC_BROKER_CONFIG" }) {
			return errors.New("the broker has not applied the change")
		}
		return err
	})
	for _, authority := range []*ssltest.CA{nextCA, ca} {
		await(t, "a client of "+authority.Leaf.Subject.String(), connect(authority).Ping)
	}
	alter(kerr.PolicyViolation, own, truststore+"="+trust("other.pem", ca))

	alter(kerr.PolicyViolation, all, "max.connections.per.ip=400")
	alter(nil, all, "max.connections.per.ip=400", "max.connections.per.ip.overrides=127.0.0.1:2147483647,127.0.0.2:0")
	rig.Await(t, "the refusal of a host", func() bool {
		nc, err := tls.DialWithDialer(&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}, "tcp", public, clientOf(ca))
		if err == nil {
			nc.Close()
		}
		return err != nil
	})

	await(t, "a transactional id", func(ctx context.Context) error {
		_, _, err := connect(ca, kgo.TransactionalID("billing")).ProducerID(ctx)
		return err
	})
	rig.Retry(t, "the take", func() error {
		_, err := n.Admin("txns", "take", "billing", "--now", "--yes")
		return err
	})
	alter(nil, all, rig.Verification+"=true")
	status("A check fails: broker 1 has " + rig.Verification + "=true")

	admin = kadm.NewClient(b.Direct.Franz(t))
	defer admin.Close()
	alter(nil, own, truststore+"="+trusted)
	status("A check fails: " + truststore)
}
