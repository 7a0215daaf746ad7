//go:build linux && kafka && full

package production

import (
	"context"
	"fmt"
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

// upgradeSection begins with a newer package on the laptop.
const upgradeSection = "5. Upgrade kcoord"

func TestPage(t *testing.T) {
	prepare(t)
	rig.Isolate(t, func(network *rig.Network) {
		s, authority := startSite(t, network)
		w := startWorkload(t, s, authority)
		packages := os.Getenv(packagesVariable)
		rig.Check(t, os.CopyFS(s.laptop, os.DirFS(examples)))
		rig.Output(t, exec.Command("cp", filepath.Join(packages, "kcoord.deb"), s.laptop))
		o := &operator{t: t, site: s, workload: w, variables: map[*machine]string{}}
		for _, section := range readPage(t) {
			t.Log(section.title)
			if section.title == upgradeSection {
				o.checkMetrics()
				o.checkStrangers()
				rig.Output(t, exec.Command("cp", filepath.Join(packages, "new/kcoord.deb"), s.laptop))
			}
			for _, b := range section.blocks {
				o.follow(b)
			}
			if section.title == upgradeSection {
				o.checkUpgrade()
				o.checkEarlyRemoval()
			}
		}
		w.finish()
	})
}

// operator types the commands of the page.
type operator struct {
	t         *testing.T
	site      *site
	workload  *workload
	variables map[*machine]string // the assignments in each machine's shell so far
}

var assignment = regexp.MustCompile(`^\w+='[^']*'$`)

// follow runs a block once, and retries nothing. The applications must then go on.
func (o *operator) follow(b block) {
	for _, commands := range b.byPrompt() {
		for _, m := range o.machinesOf(commands[0].prompt) {
			for _, c := range commands {
				o.run(m, c)
			}
		}
	}
	o.workload.awaitProgress()
}

// machinesOf returns nil for the laptop.
func (o *operator) machinesOf(prompt string) []*machine {
	all := slices.Clone(o.site.machines)
	switch prompt {
	case "laptop":
		return []*machine{nil}
	case "kafka1":
		return all[:1]
	}
	slices.Reverse(all)
	return all
}

func (o *operator) run(m *machine, c command) {
	ctx, cancel := context.WithTimeout(o.t.Context(), commandLimit)
	defer cancel()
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
	if !strings.Contains(out, "kafka.service would stop with kcoord") || strings.Contains(out, "the old version still runs") {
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
	billing, reports := describeApps(nil, "")
	billing.Command(t)
	reports.Command(t)

	dir := t.TempDir()
	binary := filepath.Join(dir, "kcoord-linux-"+runtime.GOARCH)
	rig.Output(t, exec.Command("cp", rig.Executable(t), binary))
	for version, file := range map[string]string{"1.0.0": "kcoord.deb", newerVersion: "new/kcoord.deb"} {
		rig.Check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, file)), 0o755))
		cmd := exec.Command("scripts/package-linux.sh", version, binary, filepath.Join(dir, file))
		cmd.Dir = "../.."
		rig.Output(t, cmd)
	}
	t.Setenv(packagesVariable, dir)
}
