//go:build linux && kafka && full

package production

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestMutualTLS rolls out on brokers that log in at each other with certificates, as their clients do. Then it adds an authority.
func TestMutualTLS(t *testing.T) {
	c := example
	c.differences = append([]string{
		"19092", "19443", "9092", "7443", "SASL_SSL://", "SSL://", "listener.name=SASL_SSL", "listener.name=SSL",
		"User:broker", "User:kafka1.example.com;User:kafka2.example.com;User:kafka3.example.com",
		"--account-password-file account.password", "--account-certificate kcoord.pem",
	}, elsewhere...)
	c.settings = "ssl.client.auth=required\nssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/\n"
	c.listeners, c.replication = []listener{{"7443", "SSL"}}, "7443"
	prepare(t)
	rig.Isolate(t, func(network *rig.Network) {
		o := newOperator(t, network, c)
		o.workload = startWorkload(t, o.site)
		o.rollOut(readPage(t, allBrokers)[:rollOutEnd])
		o.expectNoDisturbance(func() { o.follow(onEach(command{script: "sudo systemctl restart kcoord"}, wait)) })
		o.checkNewAuthority()
		o.checkRenewals()
		o.workload.finish()
	})
}

// TestFromRelease follows the page of the latest release with that release's package, and then the steps in the changelog.
func TestFromRelease(t *testing.T) {
	c := twoListeners
	c.differences = nil // that page has these ports
	prepare(t)
	prepareRelease(t)
	rig.Isolate(t, func(network *rig.Network) {
		o := newOperator(t, network, c)
		first := o.site.machines[0]
		o.workload = startWorkload(t, o.site)
		o.fetchPackage("release/kcoord.deb")
		o.follow(readSections(t, read(t, filepath.Join(os.Getenv(packagesVariable), "release/production.md")), "")[:rollOutEnd])
		if got := o.setting(first, verification); got != "false" {
			t.Fatalf("the release's page has left %s=%s", verification, got)
		}

		o.fetchPackage("new/kcoord.deb")
		o.run(nil, command{script: "for m in kafka1 kafka2 kafka3; do scp kcoord.deb $m:; done"})
		o.expectNoDisturbance(func() {
			o.run(first, command{script: "kcoord quorum transfer 1", output: "…"})
			o.follow(onEach(
				command{script: "sudo apt install ./kcoord.deb", output: "…"},
				command{script: "sudo kcoord init --nodes kafka1.example.com,kafka2.example.com,kafka3.example.com --ca /etc/kafka/ca.crt --yes", output: "…"},
				wait,
			))
		})
		o.checkUpgrade()
		o.awaitStatus(first, coordinates)

		o.follow(onEach(
			command{script: "sudo systemctl restart kafka"},
			wait,
			command{script: `sudo sed -i '/^# kcoord has the ports/,$d' /etc/kafka/server.properties`},
			command{script: "sudo rm /etc/kcoord/back.properties"},
			command{script: "! sudo grep 127.0.0.1 /etc/kafka/server.properties"},
		))
		o.run(first, command{
			script: "kafka-configs.sh --bootstrap-server kafka1.example.com:9093 --command-config admin.properties " +
				"--alter --entity-type brokers --entity-default --delete-config " + verification,
			output: "Completed …",
		})
		for _, m := range o.site.machines {
			rig.Await(t, "the verification at "+m.name, func() bool { return o.setting(m, verification) == "true" })
		}
		o.workload.awaitProgress()
		o.checkManagedFile()
		o.checkCoordination()
		o.workload.finish()
	})
}

// prepareRelease adds the package and the page of the latest release to the files of prepare.
func prepareRelease(t *testing.T) {
	dir := filepath.Join(os.Getenv(packagesVariable), "release")
	if _, err := os.Stat(dir); err == nil { // this is the isolated test
		return
	}
	program := rig.BuildRelease(t, rig.LatestRelease)
	source := filepath.Dir(program)
	write(t, filepath.Join(dir, "production.md"), read(t, filepath.Join(source, "docs/start/production.md")))
	t.Setenv("GIT_DIR", strings.TrimSpace(rig.Output(t, exec.Command("git", "rev-parse", "--absolute-git-dir")))) // for the package's date
	writePackage(t, source, program, "0.8.0", filepath.Join(dir, "kcoord.deb"))
}

var wait = command{script: "kcoord wait", output: "…Ready…"}

// onEach returns a section that runs commands on one machine after the other.
func onEach(commands ...command) []section {
	for i := range commands {
		commands[i].prompt = "each"
	}
	return []section{{"on each machine", []block{commands}}}
}
