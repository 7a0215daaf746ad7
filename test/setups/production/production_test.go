//go:build linux && kafka && full

package production

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// commandLimit lets kcoord wait give up by itself.
const commandLimit = 11 * time.Minute

// TestPageOnAllBrokers follows the page with its example, whose one listener serves clients and replication.
func TestPageOnAllBrokers(t *testing.T) {
	prepare(t)
	rig.Isolate(t, func(network *rig.Network) {
		o := newOperator(t, network, example)
		o.followPage(func() {
			o.checkRenewals()
			o.checkMetrics()
			o.checkStrangers()
			o.checkEarlyRemoval()
			o.checkManagedFile()
		})
	})
}

// TestPageOnNewBrokers adds three brokers to a cluster with two listeners for clients, and a secured one for replication.
func TestPageOnNewBrokers(t *testing.T) {
	c := twoListeners
	c.choice = newBrokers
	c.differences = slices.Concat(c.differences, elsewhere, []string{
		"INTERNAL:PLAINTEXT", "INTERNAL:SASL_SSL,OFFICE:SASL_PLAINTEXT",
		"INTERNAL://:9091", "INTERNAL://:9091,OFFICE://0.0.0.0:7092",
		"example.com:9091", "example.com:9091,OFFICE://kafkaNUMBER.example.com:7092",
	})
	c.listeners = []listener{{"9093", "SASL_SSL"}, {"7092", "SASL_PLAINTEXT"}}
	c.settings = `ssl.truststore.type=PEM
ssl.truststore.location=/etc/kafka/ca.crt
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
listener.name.internal.sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.internal.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=broker password=broker;
listener.name.office.sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.office.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
`
	prepare(t)
	rig.Isolate(t, func(network *rig.Network) {
		o := newOperator(t, network, c)
		o.expectSame("the existing brokers", o.describeExisting, func() {
			o.followPage(func() {
				o.checkPlacement()
				o.checkManagedFile()
			})
		})
	})
}

// followPage follows the whole page. It calls meanwhile before it removes kcoord.
func (o *operator) followPage(meanwhile func()) {
	sections := readPage(o.t, o.site.choice)
	o.workload = startWorkload(o.t, o.site)
	o.rollOut(sections[:rollOutEnd])
	o.fetchPackage("new/kcoord.deb")
	o.expectNoDisturbance(func() { o.follow(sections[rollOutEnd : upgradeSection+1]) }) // with the kill of the leader
	o.checkUpgrade()
	meanwhile()
	o.checkCoordination()
	o.follow(sections[upgradeSection+1:])
	o.run(o.site.machines[0], command{script: "kafka-acls.sh $ADMIN --list --principal User:kcoord", output: "ACLs for principal `User:kcoord`"})
	o.workload.finish()
}

// operator types the commands of the page.
type operator struct {
	t         *testing.T
	site      *site
	workload  *workload           // nil until the applications run
	variables map[*machine]string // the assignments in each machine's shell so far
}

func newOperator(t *testing.T, network *rig.Network, c cluster) *operator {
	o := &operator{t: t, site: startSite(t, network, c), variables: map[*machine]string{}}
	rig.Check(t, os.CopyFS(o.site.laptop, os.DirFS(examples)))
	o.fetchPackage("kcoord.deb")
	return o
}

func (o *operator) fetchPackage(file string) {
	rig.Output(o.t, exec.Command("cp", filepath.Join(os.Getenv(packagesVariable), file), o.site.laptop))
}

var assignment = regexp.MustCompile(`^\w+='[^']*'$`)

// follow runs each block once, and retries nothing. The applications must go on after each.
func (o *operator) follow(sections []section) {
	for _, s := range sections {
		o.t.Log(s.title)
		for _, b := range s.blocks {
			for _, commands := range b.byPrompt() {
				for _, m := range o.machinesOf(commands[0].prompt) {
					for _, c := range commands {
						o.run(m, c)
					}
				}
			}
			if o.workload != nil {
				o.workload.awaitProgress()
			}
		}
	}
}

// rollOut follows the last sections of the roll-out.
func (o *operator) rollOut(sections []section) {
	o.follow(sections)
	o.checkCoordination()
}

// checkCoordination checks that kcoord coordinates, that it has the brokers' ports, and that the brokers verify transactional writes.
func (o *operator) checkCoordination() {
	o.awaitStatus(o.site.machines[0], coordinates)
	for _, m := range o.site.machines {
		o.checkPorts(m)
	}
	for _, m := range o.site.brokers() {
		if got := o.setting(m, verification); got != "true" {
			o.t.Errorf("%s has %s=%s", m.name, verification, got)
		}
	}
}

const (
	verification = "transaction.partition.verification.enable"
	// coordinates is the status after the roll-out. Right after a take or an election, kcoord cannot yet judge the groups' lag.
	coordinates = "…Groups 2 at kcoord, 0…Txn ids 1 at kcoord, 0…Nothing needs attention."
)

// checkPorts connects from another address to each port on which a process of the machine listens. Only kcoord and Kafka's
// controller may answer.
func (o *operator) checkPorts(m *machine) {
	want := map[string]string{o.site.replication: "kcoord", "9095": "kcoord", "9096": "kcoord"}
	if slices.Contains(o.site.existing, m) {
		want[o.site.controller] = "java"
	}
	for _, l := range o.site.listeners {
		want[l.port] = "kcoord"
	}
	got, sockets := map[string]string{}, rig.Output(o.t, m.command(o.t.Context(), "sudo ss --no-header --listening --tcp --numeric --processes"))
	for _, socket := range regexp.MustCompile(`:(\d+) +\S+ +users:\(\("([^"]+)"`).FindAllStringSubmatch(sockets, -1) {
		if nc, err := net.Dial("tcp", net.JoinHostPort(m.ip, socket[1])); err == nil {
			got[socket[1]] += socket[2]
			rig.Check(o.t, nc.Close())
		}
	}
	if !maps.Equal(got, want) {
		o.t.Errorf("the open ports of %s are %v, want %v:\n%s", m.name, got, want, sockets)
	}
}

// machinesOf returns nil for the laptop.
func (o *operator) machinesOf(prompt string) []*machine {
	all := slices.Clone(o.site.machines)
	switch prompt {
	case "laptop":
		return []*machine{nil}
	case "kafka1":
		return all[:1]
	case "kafka4":
		return []*machine{o.site.spare}
	}
	slices.Reverse(all)
	return all
}

func (o *operator) run(m *machine, c command) {
	ctx, cancel := context.WithTimeout(o.t.Context(), commandLimit)
	defer cancel()
	c.script, c.output = o.site.adapt(c.script), o.site.adapt(c.output)
	cmd, name := o.site.onLaptop(ctx, c.script), "laptop"
	if m != nil {
		cmd, name = m.command(ctx, o.variables[m]+c.script), m.name
	}
	if assignment.MatchString(c.script) {
		o.variables[m] += c.script + "\n"
	}
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	o.t.Logf("%s %s$ %s\n%s", time.Now().Format(time.TimeOnly), name, c.script, out)
	if err != nil {
		o.t.Fatalf("the command has failed: %v", err)
	}
	if !matches(c.output, string(out)) {
		o.t.Errorf("the page shows another output:\n%s", c.output)
	}
}

// checkMetrics asks the targets of Prometheus from another machine.
func (o *operator) checkMetrics() {
	leaders, token := 0, strings.TrimSpace(read(o.t, filepath.Join(o.site.laptop, "prometheus.token")))
	for _, target := range regexp.MustCompile(`[\w.]+:9095`).FindAllString(read(o.t, examples+"prometheus.yml"), -1) {
		metrics := rig.Output(o.t, exec.Command("curl", "--silent", "--show-error", "--fail", "--noproxy", "*", "--oauth2-bearer", token, "http://"+target+"/metrics"))
		leaders += strings.Count(metrics, "\nkcoord_quorum_leader 1\n")
	}
	if leaders != 1 {
		o.t.Errorf("the targets of Prometheus report %d leaders", leaders)
	}
}

// checkUpgrade checks that each kcoord runs from the file of the newer package.
func (o *operator) checkUpgrade() {
	const script = `dpkg-query --show kcoord; sudo readlink /proc/$(sudo systemctl show --value --property MainPID kcoord)/exe`
	for _, m := range o.site.machines {
		if got := rig.Output(o.t, m.command(o.t.Context(), script)); got != fmt.Sprintf("kcoord\t%s\n/usr/bin/kcoord\n", newerVersion) {
			o.t.Errorf("%s has not been upgraded: %s", m.name, got)
		}
	}
}

// checkEarlyRemoval removes the package while a broker is tied to it.
func (o *operator) checkEarlyRemoval() {
	out := rig.Output(o.t, o.site.machines[0].command(o.t.Context(), "! sudo apt remove --yes kcoord && sudo systemctl is-active kafka"))
	if !strings.Contains(out, "kafka.service needs kcoord") || strings.Contains(out, "the old version still runs") {
		o.t.Errorf("the refusal is unclear:\n%s", out)
	}
}

// newerVersion is the version of the second package. Both have the same program.
const newerVersion = "1.0.1"

// packagesVariable passes the folder of the packages to the isolated test, which could not download the tool that writes them.
const packagesVariable = "PRODUCTION_PACKAGES"

// prepare downloads and builds what the isolated test needs.
func prepare(t *testing.T) {
	if os.Getenv(packagesVariable) != "" {
		return
	}
	rig.NewBrokers(t, 1, nil) // lets Java start sooner
	billing, reports := describeApps(&site{cluster: example})
	billing.Command(t)
	reports.Command(t)

	dir := t.TempDir()
	for version, file := range map[string]string{"1.0.0": "kcoord.deb", newerVersion: "new/kcoord.deb"} {
		writePackage(t, "../../..", rig.Executable(t), version, filepath.Join(dir, file))
	}
	t.Setenv(packagesVariable, dir)
}

// writePackage packs a program with the script and the units in the folder source.
func writePackage(t *testing.T, source, program, version, file string) {
	binary := filepath.Join(t.TempDir(), "kcoord-linux-"+runtime.GOARCH)
	rig.Output(t, exec.Command("cp", program, binary))
	rig.Check(t, os.MkdirAll(filepath.Dir(file), 0o755))
	cmd := exec.Command("scripts/package-linux.sh", version, binary, file)
	cmd.Dir = source
	rig.Output(t, cmd)
}
