//go:build linux && kafka && full

package production

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// site is the cluster with which the page begins, and the operator's laptop.
type site struct {
	cluster
	t        *testing.T
	keys     string     // the folder with the authority of the brokers, and with the certificates of brokers and clients
	machines []*machine // kafka1 to kafka3, which get the sidecars
	existing []*machine // those whose brokers run before the page begins
	spare    *machine   // kafka4, which is off at first. With sidecars on new brokers, it is an existing one
	admin    *kadm.Client
	laptop   string // the folder in which its commands run
	programs string // the laptop's folder with scp
}

// tools has the classes of the scripts in Kafka's folder bin.
var tools = map[string]string{
	"kafka-server-start.sh": "kafka.Kafka", "kafka-storage.sh": "kafka.tools.StorageTool", "kafka-configs.sh": "org.apache.kafka.tools.ConfigCommand",
	"kafka-acls.sh": "org.apache.kafka.tools.AclCommand", "kafka-topics.sh": "org.apache.kafka.tools.TopicCommand",
	"kafka-consumer-groups.sh": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", "kafka-cluster.sh": "org.apache.kafka.tools.ClusterTool",
}

// tool is such a script.
const tool = `#!/bin/sh
exec '%s' '%s' "$@"
`

// brokerUnit formats the broker's folder at its first start. Each user's password is the user's name.
const brokerUnit = `[Service]
User=kafka
StateDirectory=kafka
ExecStartPre=sh -c 'test -e /var/lib/kafka/meta.properties || kafka-storage.sh format -t AAAAAAAAAAAAAAAAAAAAAQ -c /etc/kafka/server.properties \
  --add-scram SCRAM-SHA-512=[name=admin,password=admin] --add-scram SCRAM-SHA-512=[name=shop,password=shop] \
  --add-scram SCRAM-SHA-512=[name=broker,password=broker]'
ExecStart=kafka-server-start.sh /etc/kafka/server.properties
SuccessExitStatus=143
Restart=on-failure
[Install]
WantedBy=multi-user.target
`

// These scripts follow newKey. authorityKeys writes the authority ca.crt. It signs the certificates that the others write
// for each argument.
const (
	newKey        = "new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc'\n"
	authorityKeys = "$new -subj /CN=kafka-ca-$$ -keyout ca.key -out ca.crt\n"
	brokerKeys    = `for host; do
  $new -subj /CN=$host -CA ca.crt -CAkey ca.key -keyout key -out $host.crt -addext basicConstraints=CA:FALSE \
    -addext subjectAltName=DNS:$host,DNS:kafka.example.com
  openssl pkcs12 -export -inkey key -in $host.crt -out $host.p12 -passout pass:KEYSTORE_PASSWORD
done`
	userKeys = `for user; do
  $new -subj /CN=$user -CA ca.crt -CAkey ca.key -keyout key -out crt -addext basicConstraints=CA:FALSE
  cat key crt >$user.pem
done`
)

// issue runs such a script in the folder keys.
func issue(t *testing.T, keys, script string, names ...string) {
	cmd := exec.Command("sh", append([]string{"-ec", newKey + script, "sh"}, names...)...)
	cmd.Dir = keys
	rig.Output(t, cmd)
}

// scp stands in for the real one. Its folder has a link to the root of each machine.
const scp = `#!/bin/bash
paths=()
for path; do
  case $path in
  *:/*) paths+=("${0%/*}/${path/:/}") ;;
  *:*) paths+=("${0%/*}/${path/://home/operator/}") ;;
  *) paths+=("$path") ;;
  esac
done
cp "${paths[@]}" && chown -R --reference="${paths[-1]}" "${paths[-1]}"
`

// bootstrapHost is the page's name for the cluster. It leads to the first existing broker.
const bootstrapHost = "kafka.example.com"

// startSite boots the machines, and waits for the existing brokers.
func startSite(t *testing.T, network *rig.Network, c cluster) *site {
	s := &site{cluster: c, t: t, keys: t.TempDir(), laptop: t.TempDir(), programs: t.TempDir()}
	write(t, filepath.Join(s.programs, "scp"), scp)
	names := "127.0.0.1 localhost\n"
	issue(t, s.keys, authorityKeys+userKeys, "admin", "shop", "kcoord")
	var all []*machine
	for id := int32(1); id <= 6; id++ {
		h := network.AddHost()
		m := &machine{id: id, name: fmt.Sprint("kafka", id), ip: h.IP, network: h}
		all = append(all, m)
		issue(t, s.keys, brokerKeys, m.host())
		names += fmt.Sprintln(m.ip, m.host(), m.name)
	}
	s.machines, s.existing, s.spare = all[:3], all[:3], all[3]
	if c.choice == newBrokers {
		s.existing = all[3:]
	}
	write(t, filepath.Join(s.keys, "hosts"), names+fmt.Sprintln(s.existing[0].ip, bootstrapHost))
	rig.Output(t, exec.Command("mount", "--bind", filepath.Join(s.keys, "hosts"), "/etc/hosts")) // only in the test's namespace

	for _, m := range s.existing {
		s.boot(m, s.filesOf(m))
	}
	if c.choice == newBrokers {
		for _, m := range s.machines {
			s.bootEmpty(m)
		}
	}
	s.admin = kadm.NewClient(s.connect("admin"))
	rig.Retry(t, "the brokers", s.checkBrokers)
	return s
}

// connect returns a client of a user for the first listener.
func (s *site) connect(user string) *kgo.Client {
	seeds := s.addresses(s.listeners[0])
	return rig.Address(seeds[0]).Franz(s.t, append(s.listeners[0].franzLogin(s.t, user, s.keys), kgo.SeedBrokers(seeds...), kgo.UnknownTopicRetries(-1))...)
}

// brokers returns the machines whose brokers run after the roll-out.
func (s *site) brokers() []*machine {
	if s.choice == newBrokers {
		return slices.Concat(s.machines, s.existing)
	}
	return s.machines
}

func (s *site) boot(m *machine, files map[string]string) {
	m.boot(s.t, files)
	link := filepath.Join(s.programs, m.name)
	rig.Check(s.t, errors.Join(os.RemoveAll(link), os.Symlink(m.root(), link)))
}

// bootEmpty boots a machine with new disks, and does not start its broker.
func (s *site) bootEmpty(m *machine) {
	files := s.filesOf(m)
	delete(files, brokerStart)
	s.boot(m, files)
}

// brokerStart starts the broker with its machine.
const brokerStart = "/etc/systemd/system/multi-user.target.d/broker.conf"

// filesOf returns the files that a machine has before the page begins.
func (s *site) filesOf(m *machine) map[string]string {
	files := map[string]string{
		s.adapt("/etc/kafka/server.properties"):      s.settingsOf(m),
		s.adapt("/etc/systemd/system/kafka.service"): s.adapt(brokerUnit),
		brokerStart:                       s.adapt("[Unit]\nWants=kafka.service\n"),
		"/home/operator/admin.properties": read(s.t, rig.WriteProperties(s.t, s.listeners[0].javaLogin("", "admin", "/home/operator"))),
	}
	for name, source := range map[string]string{
		"/etc/hosts": "hosts", "/etc/kafka/ca.crt": "ca.crt", "/etc/kafka/broker.p12": m.host() + ".p12",
		"/home/operator/ca.crt": "ca.crt", "/home/operator/admin.pem": "admin.pem", "/home/operator/kcoord.pem": "kcoord.pem",
	} {
		files[s.adapt(name)] = read(s.t, filepath.Join(s.keys, source))
	}
	for script, class := range tools {
		java := rig.Java(context.Background(), rig.Jars(s.t, rig.KafkaVersion), class)
		files["usr/local/bin/"+script] = fmt.Sprintf(tool, java.Path, strings.Join(java.Args[1:], "' '"))
	}
	return files
}

// controllerEntry matches the controller's part of listeners and advertised.listeners.
var controllerEntry = regexp.MustCompile(`,CONTROLLER://.*`)

// settingsOf returns the file of a machine's broker. Only the existing brokers are also controllers.
func (s *site) settingsOf(m *machine) string {
	var voters []string
	for _, c := range s.existing {
		voters = append(voters, fmt.Sprintf("%d@%s:%s", c.id, c.host(), s.controller))
	}
	text := s.adapt(read(s.t, "testdata/"+s.file) + s.settings)
	if !slices.Contains(s.existing, m) {
		text = controllerEntry.ReplaceAllString(strings.Replace(text, "broker,controller", "broker", 1), "")
		if s.choice == newBrokers {
			text += "cordoned.log.dirs=*\n"
		}
	}
	return strings.NewReplacer("NUMBER", fmt.Sprint(m.id), "VOTERS", strings.Join(voters, ",")).Replace(text)
}

// onLaptop returns a shell that runs a script outside the machines.
func (s *site) onLaptop(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-ec", script)
	cmd.Dir, cmd.Env = s.laptop, append(os.Environ(), "PATH="+s.programs+":"+os.Getenv("PATH"))
	return cmd
}

// addresses returns those of a listener at the existing brokers.
func (s *site) addresses(l listener) (all []string) {
	for _, m := range s.existing {
		all = append(all, m.host()+":"+l.port)
	}
	return all
}

// checkBrokers returns an error until the existing brokers have joined the cluster.
func (s *site) checkBrokers() error {
	brokers, err := s.admin.ListBrokers(s.t.Context())
	if err == nil && len(brokers) < len(s.existing) {
		err = fmt.Errorf("the cluster has %d brokers", len(brokers))
	}
	return err
}

func write(t *testing.T, file, text string) {
	t.Helper()
	rig.Check(t, os.MkdirAll(filepath.Dir(file), 0o755))
	mode := os.FileMode(0o644)
	if strings.HasPrefix(text, "#!") || strings.HasPrefix(text, "\x7fELF") {
		mode = 0o755
	}
	rig.Check(t, os.WriteFile(file, []byte(text), mode))
}
