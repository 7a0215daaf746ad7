//go:build linux && kafka && full

package production

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// checkRenewals renews each certificate in each way that the manual describes. No application may notice, no process may restart,
// and kcoord's settings must stay.
func (o *operator) checkRenewals() {
	const script = "sudo sh -c 'cat /etc/kcoord/kcoord.yaml /etc/kcoord/*.properties; systemctl show --property InvocationID kcoord'"
	state := func() (text string) {
		for _, m := range o.site.machines {
			text += rig.Output(o.t, m.command(o.t.Context(), script))
		}
		return text
	}
	o.expectSame("kcoord's settings and processes", state, func() {
		o.expectNoDisturbance(func() {
			for _, m := range o.site.machines {
				o.renewNode(m)
				o.renewBroker(m, "/etc/kafka/broker.p12", func() {})
				o.renewBroker(m, "/etc/kafka/renewed.p12", func() { o.setOnListener(m, "ssl.keystore.location", "/etc/kafka/renewed.p12") })
				o.run(m, wait)
			}
		})
	})
}

// renewNode renews the certificate with which a node joins the quorum.
func (o *operator) renewNode(m *machine) {
	o.run(nil, command{script: fmt.Sprintf("./certificates.sh %s; scp %s.pem %[2]s:", m.host(), m.name), output: "…"})
	o.run(m, command{script: "sudo kcoord init --yes", output: "…"})
	o.awaitCertificate(m, "9096", filepath.Join(o.site.laptop, m.name+".pem"))
}

// renewBroker puts a new key store at a path of a machine, calls activate, and waits until clients get the new certificate.
func (o *operator) renewBroker(m *machine, path string, activate func()) {
	issue(o.t, o.site.keys, brokerKeys, m.host())
	o.install(m, read(o.t, filepath.Join(o.site.keys, m.host()+".p12")), path)
	activate()
	o.awaitCertificate(m, o.site.listeners[0].port, filepath.Join(o.site.keys, m.host()+".crt"))
	rig.Check(o.t, o.tryLogin(m, o.site.keys))
}

// checkNewAuthority adds an authority to the trust stores of brokers with mutual TLS. Its certificates must work only afterwards.
func (o *operator) checkNewAuthority() {
	keys := o.t.TempDir()
	issue(o.t, keys, authorityKeys+userKeys, "admin")
	both := read(o.t, filepath.Join(o.site.keys, "ca.crt")) + read(o.t, filepath.Join(keys, "ca.crt"))
	write(o.t, filepath.Join(keys, "ca.crt"), both)

	o.expectNoDisturbance(func() {
		for _, m := range o.site.machines {
			if o.tryLogin(m, keys) == nil {
				o.t.Errorf("%s admits a certificate of an unknown authority", m.name)
			}
			o.install(m, both, "/etc/kafka/ca.crt")
			o.run(m, command{script: "sudo kcoord init --ca /etc/kafka/ca.crt --yes", output: "…"})
			o.setOnListener(m, "ssl.truststore.location", "/etc/kafka/ca.crt")
			rig.Retry(o.t, "a login with the new authority at "+m.name, func() error { return o.tryLogin(m, keys) })
			rig.Check(o.t, o.tryLogin(m, o.site.keys))
			o.run(m, wait)
		}
	})
}

// install replaces a file of the broker in one step, as a tool does.
func (o *operator) install(m *machine, content, path string) {
	write(o.t, m.root()+"/home/operator/new", content)
	o.run(m, command{script: "sudo install -g kafka -m 640 new /etc/kafka/new; sudo mv /etc/kafka/new " + path})
}

// setOnListener changes a setting of the first listener of a machine's broker.
func (o *operator) setOnListener(m *machine, key, value string) {
	l := o.site.listeners[0]
	o.run(m, command{
		script: fmt.Sprintf("kafka-configs.sh --bootstrap-server %s:%s --command-config admin.properties "+
			"--alter --entity-type brokers --entity-name %d --add-config listener.name.%s.%s=%s", m.host(), l.port, m.id, strings.ToLower(l.protocol), key, value),
		output: "Completed updating config for broker ….",
	})
}

// tryLogin opens a new connection to a machine as the administrator, whose files are in the folder keys.
func (o *operator) tryLogin(m *machine, keys string) error {
	l := o.site.listeners[0]
	client, err := kgo.NewClient(append(l.franzLogin(o.t, "admin", keys), kgo.SeedBrokers(net.JoinHostPort(m.host(), l.port)), kgo.RequestRetries(0))...)
	rig.Check(o.t, err)
	defer client.Close()
	return client.Ping(o.t.Context())
}

// awaitCertificate waits until a port of a machine presents the certificate in a PEM file.
func (o *operator) awaitCertificate(m *machine, port, file string) {
	want, rest := pem.Decode([]byte(read(o.t, file)))
	for want.Type != "CERTIFICATE" {
		want, rest = pem.Decode(rest)
	}
	rig.Retry(o.t, "the new certificate at port "+port+" of "+m.name, func() error {
		var got []byte // the handshake shows it even if it fails later, for lack of a client's certificate
		record := func(chain [][]byte, _ [][]*x509.Certificate) error { got = chain[0]; return nil }
		nc, err := tls.Dial("tcp", net.JoinHostPort(m.ip, port), &tls.Config{InsecureSkipVerify: true, VerifyPeerCertificate: record})
		if err == nil {
			defer nc.Close()
		}
		if !bytes.Equal(got, want.Bytes) {
			return errors.Join(errors.New("the port does not present it"), err)
		}
		return nil
	})
}
