package server

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

func TestMetricOfEachCertificate(t *testing.T) {
	t.Parallel()
	ca, issuer := ssltest.NewCA(t, "ca"), ssltest.NewCA(t, "issuer")
	listener, account, node, admin := ca.Issue(t, "listener"), ca.Issue(t, "account"), ca.Issue(t, "node"), ca.Issue(t, "admin")
	broker := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.TLS(&tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "broker").Certificate}})))
	t.Cleanup(broker.Close)
	n := addNode(t, nil, fmt.Sprintf("listeners=SSL://127.0.0.1:0 ssl.keystore.location=%s ssl.client.auth=required ssl.truststore.location=%s "+
		"upstream=%s upstream.security.protocol=SSL upstream.ssl.truststore.location=%[2]s upstream.ssl.keystore.location=%[4]s upstream.issuer.ssl.keystore.location=%s "+
		"quorum.ssl.keystore.location=%s quorum.ssl.truststore.location=%[2]s admin.ssl.keystore.location=%[7]s",
		listener.Keystore, ca.Truststore, broker.ListenAddrs()[0], account.Keystore, issuer.Keystore, node.Keystore, admin.Keystore))
	await := func(store string, c ssltest.Certificate) {
		t.Helper()
		eventually(t, func() error {
			return n.serves("/metrics", fmt.Sprintf(`kcoord_certificate_expiry_timestamp_seconds{serial="%x",store=%q,subject=%q} %g`,
				c.Leaf.SerialNumber, store, c.Leaf.Subject, float64(c.Leaf.NotAfter.Unix())))
		})
	}
	await("ssl.keystore", listener)
	await("upstream.ssl.keystore", account)
	await("upstream.issuer.ssl.keystore", issuer.Certificate)
	await("quorum.ssl.keystore", node)
	await("quorum.ssl.truststore", ca.Certificate)
	await("admin.ssl.keystore", admin)

	renewed := ca.Sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: "listener"}, NotAfter: time.Now().AddDate(1, 0, 0)})
	if err := os.Rename(renewed.Keystore, listener.Keystore); err != nil {
		t.Fatal(err)
	}
	await("ssl.keystore", renewed)
}

func TestCertificatesWithEqualLabels(t *testing.T) {
	first := *ssltest.NewCA(t, "ca").Leaf
	second := first
	second.NotAfter = first.NotAfter.Add(time.Hour)
	got := gather(t, certificateMetrics(func() []ssl.Dated { return []ssl.Dated{{Certificate: &second}, {Certificate: &first}} }))
	if len(got) != 1 {
		t.Fatalf("got %v", got)
	}
	for _, end := range got {
		if end != float64(first.NotAfter.Unix()) {
			t.Errorf("got %v, want the earlier end", got)
		}
	}
}

func TestAdminPortsChooseAListedSuite(t *testing.T) {
	t.Parallel()
	broker := must(kfake.NewCluster(kfake.NumBrokers(1)))
	t.Cleanup(broker.Close)
	n := addNode(t, nil, "upstream="+broker.ListenAddrs()[0]+" admin.ssl.cipher.suites=TLS_AES_256_GCM_SHA384 admin.ssl.keystore.location="+ssltest.NewCA(t, "ca").Issue(t, "admin").Keystore)
	for address, protocols := range map[string][]string{n.Admin: {"h2"}, n.HTTP: nil} {
		eventually(t, func() error {
			nc, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true, NextProtos: protocols})
			if err != nil {
				return err
			}
			defer nc.Close()
			if protocols == nil { // gRPC speaks first
				_, _ = io.WriteString(nc, "GET /livez HTTP/1.0\r\n\r\n")
			}
			_, err = nc.Read(make([]byte, 1))
			return err
		})
	}
}
