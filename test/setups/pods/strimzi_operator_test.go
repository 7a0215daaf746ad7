//go:build helm && full && linux

package pods

import (
	"cmp"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	example       = "../../../packaging/helm/examples/strimzi/"
	brokersSubnet = "10.30.1"
	bootstrap     = "my-cluster-kafka-bootstrap"
	verification  = "transaction.partition.verification.enable"
)

// kafkaResource has the fields of the example's Kafka resource. Decoding fails on any other field.
type kafkaResource struct {
	Listeners [1]struct {
		Name, Type     string
		Port           int
		TLS            bool
		Authentication struct {
			Type   string
			SASL   bool
			Config map[string]string `yaml:"listenerConfig"`
		}
		Peers []struct {
			Pods struct {
				Labels map[string]string `yaml:"matchLabels"`
			} `yaml:"podSelector"`
		} `yaml:"networkPolicyPeers"`
	}
	Config   map[string]string
	Template struct {
		Container struct {
			Env []struct {
				Name string
				From struct {
					Secret struct{ Name, Key string } `yaml:"secretKeyRef"`
				} `yaml:"valueFrom"`
			}
		} `yaml:"kafkaContainer"`
	}
}

// strimzi stands for Strimzi's operators and their cluster my-cluster. The rig's own listeners stand for those that
// Strimzi keeps for itself.
type strimzi struct {
	*kubernetes
	kafka                kafkaResource
	brokers              rig.Brokers
	admin                *kadm.Client
	clusterCA, clientsCA *ssltest.CA // they sign new certificates
}

func decodeFile(t *testing.T, file string, into any) {
	decoder := yaml.NewDecoder(strings.NewReader(readFile(t, file)))
	decoder.KnownFields(true)
	rig.Check(t, decoder.Decode(into))
}

func readFile(t *testing.T, file string) string {
	text, err := os.ReadFile(file)
	rig.Check(t, err)
	return string(text)
}

// newStrimzi returns a cluster with the Secrets of its authorities. Its brokers are not started.
func newStrimzi(t *testing.T, kafkaFile string, helmFlags ...string) *strimzi {
	s := &strimzi{clusterCA: ssltest.NewCA(t, "cluster-ca v0"), clientsCA: ssltest.NewCA(t, "clients-ca v0")}
	var file struct{ Spec struct{ Kafka kafkaResource } }
	decodeFile(t, kafkaFile, &file)
	s.kafka = file.Spec.Kafka
	s.brokers = rig.NewBrokers(t, 3, rig.Settings{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		"sasl.enabled.mechanisms": "", verification: "true",
	})
	s.admin = kadm.NewClient(s.brokers[0].Direct.Franz(t, rig.FranzRetries()...))
	hosts := zone{}
	for _, b := range s.brokers {
		address, port := fmt.Sprint(brokersSubnet, ".", b.ID), fmt.Sprint(":", s.kafka.Listeners[0].Port)
		ip(t, "address add %s/32 dev lo", address)
		l := b.Listen(s.listener(), map[bool]string{true: "SASL_SSL", false: "SSL"}[s.hasSCRAM()])
		l.Address, l.Advertised = address+port, brokerHost(b)+port
		hosts[brokerHost(b)+".cluster.local"] = []string{address}
		hosts[fullName(bootstrap)] = append(hosts[fullName(bootstrap)], address)
	}
	s.kubernetes = newKubernetes(t, time.Second, hosts, helmFlags...)
	s.publishAuthorities(nil, nil)
	return s
}

func brokerHost(b *rig.Broker) string {
	return fmt.Sprintf("my-cluster-broker-%d.my-cluster-kafka-brokers.%s.svc", b.ID, namespace)
}

func (s *strimzi) listener() string {
	return strings.ToUpper(fmt.Sprint(s.kafka.Listeners[0].Name, "-", s.kafka.Listeners[0].Port))
}

func (s *strimzi) hasSCRAM() bool { return s.kafka.Listeners[0].Authentication.Type == "scram-sha-512" }

// publishAuthorities writes the Secrets with the current authorities, and with the old ones that are not nil.
func (s *strimzi) publishAuthorities(oldCluster, oldClients *ssltest.CA) {
	bundle := map[string]string{}
	for name, authorities := range map[string][2]*ssltest.CA{"cluster-ca": {s.clusterCA, oldCluster}, "clients-ca": {s.clientsCA, oldClients}} {
		const oldKey = "ca-2028-01-09T12-00-00Z.crt"
		files := map[string]string{"ca.crt": readFile(s.t, authorities[0].Truststore), "ca.p12": "\x30\x82 not PEM", "ca.password": rand.Text()}
		if authorities[1] != nil {
			files[oldKey] = readFile(s.t, authorities[1].Truststore)
		}
		s.setSecret("my-cluster-"+name+"-cert", files)
		bundle[name+".crt"] = files["ca.crt"] + files[oldKey]
	}
	s.setSecret("my-cluster-trustbundle", bundle)
}

// keyPair returns the files of a Secret: NAME.crt and NAME.key.
func keyPair(t *testing.T, name string, c ssltest.Certificate) map[string]string {
	certificate := readFile(t, c.Truststore)
	return map[string]string{name + ".crt": certificate, name + ".key": strings.Replace(readFile(t, c.Keystore), certificate, "", 1)}
}

// withSameKey returns a new certificate for an authority's key.
func withSameKey(t *testing.T, ca *ssltest.CA) string {
	template := *ca.Leaf
	template.SerialNumber, template.NotAfter = nil, template.NotAfter.AddDate(1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, template.PublicKey, ca.PrivateKey)
	rig.Check(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// renewCertificate gives a broker a certificate of the current cluster CA, for its next start.
func (s *strimzi) renewCertificate(b *rig.Broker) {
	pair := keyPair(s.t, "broker", s.clusterCA.Sign(s.t, &x509.Certificate{
		Subject:  pkix.Name{CommonName: "my-cluster-kafka", Organization: []string{"io.strimzi"}},
		DNSNames: []string{bootstrap, bootstrap + "." + namespace, brokerHost(b)},
	}))
	s.setOfListener(b, rig.Settings{"ssl.keystore.type": "PEM", "ssl.keystore.certificate.chain": pair["broker.crt"], "ssl.keystore.key": pair["broker.key"]})
}

func (s *strimzi) setOfListener(b *rig.Broker, settings rig.Settings) {
	for key, value := range settings {
		b.Settings["listener.name."+strings.ToLower(s.listener())+"."+key] = value
	}
}

var placeholder = regexp.MustCompile(`\$\{(\w+):(?:([^:}]+):)?([^}]+)\}`)

// authenticate gives a broker the listener's authentication. It resolves the placeholders as the broker would at its start.
func (s *strimzi) authenticate(b *rig.Broker) {
	if s.hasSCRAM() {
		s.setOfListener(b, rig.Settings{
			"sasl.enabled.mechanisms": "SCRAM-SHA-512", "scram-sha-512.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
		})
		return
	}
	settings := maps.Clone(s.kafka.Listeners[0].Authentication.Config)
	for key, value := range settings {
		settings[key] = placeholder.ReplaceAllStringFunc(value, func(text string) string {
			m := placeholder.FindStringSubmatch(text)
			if m[1] == "strimzisecrets" && m[2] == "my-cluster-trustbundle" { // the brokers' Role lets them read this Secret
				return s.secrets[m[2]][m[3]]
			}
			for _, variable := range s.kafka.Template.Container.Env {
				if m[1] == "strimzienv" && m[3] == variable.Name {
					return s.secrets[variable.From.Secret.Name][variable.From.Secret.Key]
				}
			}
			return text
		})
	}
	s.setOfListener(b, settings)
}

func (s *strimzi) startBrokers() {
	for _, b := range s.brokers {
		s.renewCertificate(b)
		s.authenticate(b)
	}
	s.brokers.Start()
}

// roll restarts a broker, and waits until it leads its partitions again.
func (s *strimzi) roll(b *rig.Broker) {
	s.logf("restart %s", b)
	b.Stop()
	s.authenticate(b)
	b.Start()
	s.brokers.AwaitPreferredLeaders()
}

// applyConfig sets the config of the Kafka resource, which needs no restart.
func (s *strimzi) applyConfig() {
	var changes []kadm.AlterConfig
	for key, value := range s.kafka.Config {
		changes = append(changes, kadm.AlterConfig{Name: key, Value: &value})
	}
	results, err := s.admin.AlterBrokerConfigs(s.t.Context(), changes)
	rig.Check(s.t, err)
	rig.Check(s.t, results[0].Err)
}

// login is the Secret of a KafkaUser.
type login struct {
	user  string
	files map[string]string
}

// newLogin gives a user a new password at the brokers, or a certificate of the current clients CA.
func (s *strimzi) newLogin(user string) login {
	if !s.hasSCRAM() {
		files := keyPair(s.t, "user", s.clientsCA.Sign(s.t, &x509.Certificate{Subject: pkix.Name{CommonName: user}}))
		files["ca.crt"] = readFile(s.t, s.clientsCA.Truststore)
		return login{user, files}
	}
	password := rand.Text()
	results, err := s.admin.AlterUserSCRAMs(s.t.Context(), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
	rig.Check(s.t, cmp.Or(err, results.Error()))
	jaas := fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;", user, password)
	return login{user, map[string]string{"password": password, "sasl.jaas.config": jaas}}
}

// acl is a rule of a KafkaUser.
type acl struct {
	Resource struct {
		Type kmsg.ACLResourceType
		Name string
	}
	Operations []kmsg.ACLOperation
}

func (s *strimzi) grant(user string, rules ...acl) {
	if !s.hasSCRAM() {
		user = "CN=" + user
	}
	var rights []rig.Right
	for _, rule := range rules {
		for _, operation := range rule.Operations {
			rights = append(rights, rig.Right{Resource: rule.Resource.Type, Name: cmp.Or(rule.Resource.Name, "kafka-cluster"), Operation: operation})
		}
	}
	(&rig.Secured{Brokers: s.brokers}).Grant(s.t, user, rights...)
}

// applyUser creates the example's KafkaUser.
func (s *strimzi) applyUser() {
	var user struct {
		header `yaml:",inline"`
		Spec   struct {
			Authentication ignored // it is that of the listener
			Authorization  struct {
				Type ignored
				ACLs []acl
			}
		}
	}
	decodeFile(s.t, example+"user.yaml", &user)
	s.setSecret(user.Metadata.Name, s.newLogin(user.Metadata.Name).files)
	s.grant(user.Metadata.Name, user.Spec.Authorization.ACLs...)
}

// applyNetworkPolicy cuts the listener off from the links of applications, which have no labels, and from each pod that is no peer.
func (s *strimzi) applyNetworkPolicy(others ...link) {
	for _, p := range s.pods {
		if !p.hasLabels(s.kafka.Listeners[0].Peers[0].Pods.Labels) {
			others = append(others, p.link)
		}
	}
	for _, l := range others {
		ip(s.t, "-n %s route add prohibit %s.0/24", l.name, brokersSubnet)
	}
}
