//go:build linux && kafka && full

package production

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// site is the cluster with which the page begins, and the operator's laptop.
type site struct {
	cluster
	t        *testing.T
	keys     string // the folder with the authority of the brokers, and with the certificates of brokers and clients
	machines []*machine
	spare    *machine // kafka4, which is off at first
	laptop   string   // the folder in which its commands run
	programs string   // the laptop's folder with scp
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
  --add-scram SCRAM-SHA-512=[name=admin,password=admin] --add-scram SCRAM-SHA-512=[name=shop,password=shop]'
ExecStart=kafka-server-start.sh /etc/kafka/server.properties
SuccessExitStatus=143
Restart=on-failure
`

// keyStores writes the authority ca.crt, a key store for each host in its arguments, and a certificate for each user.
const keyStores = `new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"
$new -subj /CN=kafka-ca -keyout ca.key -out ca.crt
for host; do
  $new -subj /CN=$host -CA ca.crt -CAkey ca.key -keyout key -out crt -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:$host
  openssl pkcs12 -export -inkey key -in crt -out $host.p12 -passout pass:KEYSTORE_PASSWORD
done
for user in admin shop kcoord; do
  $new -subj /CN=$user -CA ca.crt -CAkey ca.key -keyout key -out crt -addext basicConstraints=CA:FALSE
  cat key crt >$user.pem
done`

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

// startSite boots three machines, and waits for their brokers.
func startSite(t *testing.T, network *rig.Network, c cluster) *site {
	s := &site{cluster: c, t: t, keys: t.TempDir(), laptop: t.TempDir(), programs: t.TempDir()}
	write(t, filepath.Join(s.programs, "scp"), scp)
	names := "127.0.0.1 localhost\n"
	keys := exec.Command("sh", "-ec", keyStores, "sh")
	for number := 1; number <= 4; number++ {
		h := network.AddHost()
		m := &machine{name: fmt.Sprint("kafka", number), ip: h.IP, network: h}
		s.machines, keys.Args = append(s.machines, m), append(keys.Args, m.host())
		names += fmt.Sprintln(m.ip, m.host(), m.name)
	}
	s.machines, s.spare, keys.Dir = s.machines[:3], s.machines[3], s.keys
	rig.Output(t, keys)
	write(t, filepath.Join(keys.Dir, "hosts"), names)
	rig.Output(t, exec.Command("mount", "--bind", filepath.Join(keys.Dir, "hosts"), "/etc/hosts")) // only in the test's namespace

	for _, m := range s.machines {
		s.boot(m, s.filesOf(m))
	}
	rig.Retry(t, "the brokers", s.checkBrokers)
	return s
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
	if m == s.spare {
		files["/etc/kafka/server.properties"] += "process.roles=broker\nlisteners=CLIENT://:9093,INTERNAL://:9091\n"
	}
	s.boot(m, files)
}

// brokerStart starts the broker with its machine.
const brokerStart = "/etc/systemd/system/multi-user.target.d/broker.conf"

// filesOf returns the files that a machine has before the page begins.
func (s *site) filesOf(m *machine) map[string]string {
	settings := s.adapt(read(s.t, "testdata/server.properties") + s.settings)
	files := map[string]string{
		s.adapt("/etc/kafka/server.properties"):      strings.ReplaceAll(settings, "NUMBER", strings.TrimPrefix(m.name, "kafka")),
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

// onLaptop returns a shell that runs a script outside the machines.
func (s *site) onLaptop(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-ec", script)
	cmd.Dir, cmd.Env = s.laptop, append(os.Environ(), "PATH="+s.programs+":"+os.Getenv("PATH"))
	return cmd
}

// addresses returns those of a listener on all machines.
func (s *site) addresses(l listener) (all []string) {
	for _, m := range s.machines {
		all = append(all, m.host()+":"+l.port)
	}
	return all
}

// checkBrokers returns an error until all brokers have joined the cluster.
func (s *site) checkBrokers() error {
	resp, err := rig.Ask[*kmsg.MetadataResponse](s.direct(), &kmsg.MetadataRequest{Version: 4})
	if err == nil && len(resp.Brokers) < len(s.machines) {
		err = fmt.Errorf("the cluster has %d brokers", len(resp.Brokers))
	}
	return err
}

// direct returns an address that needs no login, and that never leads to kcoord.
func (s *site) direct() rig.Address { return rig.Address(s.machines[0].host() + ":9091") }

func write(t *testing.T, file, text string) {
	t.Helper()
	rig.Check(t, os.MkdirAll(filepath.Dir(file), 0o755))
	mode := os.FileMode(0o644)
	if strings.HasPrefix(text, "#!") || strings.HasPrefix(text, "\x7fELF") {
		mode = 0o755
	}
	rig.Check(t, os.WriteFile(file, []byte(text), mode))
}
