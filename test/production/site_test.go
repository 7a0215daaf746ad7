//go:build linux && kafka && full

package production

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// site is the cluster with which the page begins, and the operator's laptop.
type site struct {
	t        *testing.T
	machines []*machine
	laptop   string // the folder in which its commands run
	programs string // the laptop's folder with scp
}

// machine has a systemd, a broker and Kafka's tools.
type machine struct {
	name, ip string
	process  *rig.Process
}

func (m *machine) host() string { return m.name + ".example.com" }

// tools has the classes of the scripts in Kafka's folder bin.
var tools = map[string]string{
	"kafka-server-start.sh": "kafka.Kafka", "kafka-storage.sh": "kafka.tools.StorageTool", "kafka-configs.sh": "org.apache.kafka.tools.ConfigCommand",
	"kafka-acls.sh": "org.apache.kafka.tools.AclCommand", "kafka-topics.sh": "org.apache.kafka.tools.TopicCommand",
	"kafka-consumer-groups.sh": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
}

// tool is such a script. Only root can read the jars.
const tool = `#!/bin/sh
[ "$(id -u)" = 0 ] || exec sudo "$0" "$@"
exec '%s' '%s' "$@"
`

// brokerUnit formats the broker's folder at its first start. Each user's password is the user's name.
const brokerUnit = `[Service]
ExecStartPre=sh -c 'test -e /var/lib/kafka || kafka-storage.sh format -t AAAAAAAAAAAAAAAAAAAAAQ -c /etc/kafka/server.properties \
  --add-scram SCRAM-SHA-512=[name=admin,password=admin] --add-scram SCRAM-SHA-512=[name=shop,password=shop]'
ExecStart=kafka-server-start.sh /etc/kafka/server.properties
SuccessExitStatus=143
Restart=on-failure
`

// keyStores writes the authority ca.crt, and a key store for each host in its arguments.
const keyStores = `new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"
$new -subj /CN=kafka-ca -keyout ca.key -out ca.crt
for host; do
  $new -subj /CN=$host -CA ca.crt -CAkey ca.key -keyout key -out crt -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:$host
  openssl pkcs12 -export -inkey key -in crt -out $host.p12 -passout pass:KEYSTORE_PASSWORD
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
exec cp "${paths[@]}"
`

// startSite boots three machines, and waits for their brokers. It returns the file of their authority.
func startSite(t *testing.T, network *rig.Network) (s *site, authority string) {
	s = &site{t: t, laptop: t.TempDir(), programs: t.TempDir()}
	write(t, filepath.Join(s.programs, "scp"), scp)
	hosts, names := map[*machine]rig.Host{}, "127.0.0.1 localhost\n"
	keys := exec.Command("sh", "-ec", keyStores, "sh")
	for number := 1; number <= 3; number++ {
		h := network.AddHost()
		m := &machine{name: fmt.Sprint("kafka", number), ip: h.IP}
		s.machines, hosts[m], keys.Args = append(s.machines, m), h, append(keys.Args, m.host())
		names += fmt.Sprintln(m.ip, m.host(), m.name)
	}
	keys.Dir = t.TempDir()
	rig.Output(t, keys)
	write(t, filepath.Join(keys.Dir, "hosts"), names)
	rig.Output(t, exec.Command("mount", "--bind", filepath.Join(keys.Dir, "hosts"), "/etc/hosts")) // only in the test's namespace

	for _, m := range s.machines {
		s.boot(m, hosts[m], s.filesOf(m, keys.Dir))
	}
	rig.Retry(t, "the brokers", s.checkBrokers)
	return s, filepath.Join(keys.Dir, "ca.crt")
}

// filesOf returns a folder with the files that a machine has before the page begins.
func (s *site) filesOf(m *machine, keys string) string {
	files := map[string]string{
		"etc/hosts":                        read(s.t, filepath.Join(keys, "hosts")),
		"etc/kafka/ca.crt":                 read(s.t, filepath.Join(keys, "ca.crt")),
		"etc/kafka/broker.p12":             read(s.t, filepath.Join(keys, m.host()+".p12")),
		"etc/kafka/server.properties":      strings.ReplaceAll(read(s.t, "testdata/server.properties"), "NUMBER", strings.TrimPrefix(m.name, "kafka")),
		"etc/systemd/system/kafka.service": brokerUnit,
		"home/operator/admin.properties":   read(s.t, rig.WriteProperties(s.t, javaLogin("", "admin", "/etc/kafka/ca.crt"))),
	}
	for script, class := range tools {
		java := rig.Java(context.Background(), rig.Jars(s.t, rig.KafkaVersion), class)
		files["usr/local/bin/"+script] = fmt.Sprintf(tool, java.Path, strings.Join(java.Args[1:], "' '"))
	}
	dir := s.t.TempDir()
	for name, text := range files {
		write(s.t, filepath.Join(dir, name), text)
	}
	return dir
}

func (s *site) boot(m *machine, h rig.Host, files string) {
	jars := filepath.Dir(filepath.Dir(rig.Jars(s.t, rig.KafkaVersion)))
	script, err := filepath.Abs("testdata/boot.sh")
	rig.Check(s.t, err)
	line := slices.Concat([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, rig.NewCgroup(s.t)}, h.Wrapper(),
		[]string{"unshare", "--cgroup", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "sh", script, m.name, s.t.TempDir(), files, jars})
	m.process = rig.Background(s.t, m.name, exec.Command(line[0], line[1:]...))
	root := fmt.Sprintf("/proc/%d/root", m.process.PID())
	rig.Check(s.t, os.Symlink(root, filepath.Join(s.programs, m.name)))
	// Before this socket exists, a command could still reach this computer's files.
	rig.Await(s.t, "systemd on "+m.name, func() bool {
		if !m.process.Runs() {
			s.t.Fatalf("%s has not booted", m.name)
		}
		_, err := os.Stat(root + "/run/systemd/private")
		return err == nil
	})
	s.t.Cleanup(func() {
		if s.t.Failed() {
			log, _ := m.command(context.Background(), "sudo journalctl -u kcoord -o cat | tail -n 60; sudo journalctl -u kafka -o cat | tail -n 20").CombinedOutput()
			s.t.Logf("the log of %s ends with:\n%s", m.name, log)
		}
	})
}

// command returns a shell that runs a script in the home folder of an ordinary user, who may use sudo.
func (m *machine) command(ctx context.Context, script string) *exec.Cmd {
	args := []string{fmt.Sprintf("--pid=/proc/%d/ns/pid_for_children", m.process.PID()), "--target", fmt.Sprint(m.process.PID()),
		"--mount", "--net", "--uts", "--ipc", "--cgroup", "setpriv", "--reuid=operator", "--regid=users", "--init-groups", "bash", "-ec", "cd; " + script}
	cmd := exec.CommandContext(ctx, "nsenter", args...)
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/bin:/bin", "HOME=/home/operator", "LANG=C.UTF-8"}
	return cmd
}

// onLaptop returns a shell that runs a script outside the machines.
func (s *site) onLaptop(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-ec", script)
	cmd.Dir, cmd.Env = s.laptop, append(os.Environ(), "PATH="+s.programs+":"+os.Getenv("PATH"))
	return cmd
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
	if strings.HasPrefix(text, "#!") {
		mode = 0o755
	}
	rig.Check(t, os.WriteFile(file, []byte(text), mode))
}
