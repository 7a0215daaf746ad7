//go:build linux && kafka && full

package production

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// cluster says how a site differs from the page's example.
type cluster struct {
	choice choice
	// differences has pairs of a text and its replacement. They apply to the machines' files, and to the page's commands and output.
	differences []string
	file        string     // the brokers' settings in testdata
	settings    string     // more lines for that file
	listeners   []listener // for clients. The producer and billing use the first, and reports the last
	replication string     // the port on which the brokers replicate
	controller  string     // the port of the controllers
}

var (
	example = cluster{choice: allBrokers, file: "server.properties", listeners: []listener{{"9092", "SASL_SSL"}}, replication: "9092", controller: "9093"}

	twoListeners = cluster{
		choice: allBrokers, differences: []string{"9092", "9093"},
		file: "two-listeners.properties", listeners: []listener{{"9093", "SASL_SSL"}}, replication: "9091", controller: "9090",
	}
)

// elsewhere gives a cluster other paths than the example has, and another unit.
var elsewhere = []string{
	"/etc/kafka", "/opt/streaming/config", "kafka.service", "broker.service", "start kafka", "start broker", "--now kafka", "--now broker",
	"kcoord init --nodes", "kcoord init --properties /opt/streaming/config/server.properties --unit broker --nodes",
}

func (c cluster) adapt(text string) string {
	return strings.NewReplacer(c.differences...).Replace(text)
}

type listener struct{ port, protocol string }

// javaLogin returns the settings of a user, whose files are in the folder keys. A user's password is the user's name.
func (l listener) javaLogin(prefix, name, keys string) rig.Settings {
	s := rig.Settings{prefix + "security.protocol": l.protocol, prefix + "ssl.truststore.type": "PEM", prefix + "ssl.truststore.location": filepath.Join(keys, "ca.crt")}
	if l.protocol == "SSL" {
		s[prefix+"ssl.keystore.type"], s[prefix+"ssl.keystore.location"] = "PEM", filepath.Join(keys, name+".pem")
		return s
	}
	s[prefix+"sasl.mechanism"] = "SCRAM-SHA-512"
	s[prefix+"sasl.jaas.config"] = fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%s password=%[1]s;", name)
	return s
}

// franzLogin is like javaLogin.
func (l listener) franzLogin(t *testing.T, name, keys string) []kgo.Opt {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(read(t, filepath.Join(keys, "ca.crt"))))
	if l.protocol != "SSL" {
		return []kgo.Opt{kgo.DialTLSConfig(config), kgo.SASL(scram.Auth{User: name, Pass: name}.AsSha512Mechanism())}
	}
	file := filepath.Join(keys, name+".pem")
	certificate, err := tls.LoadX509KeyPair(file, file)
	rig.Check(t, err)
	config.Certificates = []tls.Certificate{certificate}
	return []kgo.Opt{kgo.DialTLSConfig(config)}
}

// librdkafkaLogin is like javaLogin.
func (l listener) librdkafkaLogin(name, keys string) rig.Settings {
	s := rig.Settings{"common.security.protocol": l.protocol, "common.ssl.ca.location": filepath.Join(keys, "ca.crt")}
	if file := filepath.Join(keys, name+".pem"); l.protocol == "SSL" {
		s["common.ssl.key.location"], s["common.ssl.certificate.location"] = file, file
		return s
	}
	s["common.sasl.mechanism"], s["common.sasl.username"], s["common.sasl.password"] = "SCRAM-SHA-512", name, name
	return s
}
