//go:build linux && kafka && full

package production

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestChangingBrokers follows docs/operate/brokers.md after the roll-out.
func TestChangingBrokers(t *testing.T) {
	const add, replace, retire = 0, 1, 2
	prepare(t)
	rig.Isolate(t, func(network *rig.Network) {
		o, sections := newOperator(t, network, example), readSections(t, read(t, brokersPage), allBrokers)
		o.workload = startWorkload(t, o.site)
		o.follow(readPage(t, allBrokers)[:upgradeSection])
		first, second, fourth := o.site.machines[0], o.site.machines[1], o.site.spare
		p := o.startPrometheus()
		healthy := func(brokers, observers int) {
			t.Helper()
			o.awaitStatus(second, fmt.Sprintf("…Brokers %d in the cluster, upstream…3 voters, %d observer…Nothing needs attention.", brokers, observers))
			p.await("")
		}
		healthy(3, 0)

		t.Log("A broker without a replica of the internal topics needs no sidecar")
		o.site.bootEmpty(fourth)
		o.run(fourth, command{script: "sudo systemctl start kafka"})
		o.awaitStatus(second, "…Brokers 4 in the cluster, no sidecar needed on 1,…Nothing needs attention.")
		p.await("")
		o.run(fourth, command{script: "sudo systemctl stop kafka"})

		o.follow(sections[add : add+1])
		healthy(4, 1)

		t.Log("Its sidecar dies")
		o.run(fourth, command{script: "sudo systemctl kill --signal KILL kcoord; sudo systemctl stop kcoord"}) // systemd must not start it again
		p.await("KcoordQuorumNodeGone firing 4")
		o.awaitStatus(second, "…- Node 4…broker 4…")
		o.run(second, command{script: "sudo kcoord check --config /etc/kcoord/kcoord.yaml || true", output: "…Node 4 does not respond…"})
		o.run(fourth, command{script: "sudo systemctl start kafka; kcoord wait", output: "…Ready…"})
		healthy(4, 1)

		t.Log("A machine is lost")
		first.process.Kill()
		p.await("KcoordQuorumNodeGone firing 1")
		o.awaitStatus(second, "…- Node 1…broker 1…")
		o.site.bootEmpty(first)
		o.follow(sections[replace : replace+1])
		healthy(4, 1)

		o.follow(sections[retire:])
		healthy(3, 0)
		o.workload.finish()
	})
}

// awaitStatus repeats kcoord status until it prints a text.
func (o *operator) awaitStatus(m *machine, want string) {
	o.t.Helper()
	rig.Retry(o.t, "the status "+want, func() error {
		out, err := m.command(o.t.Context(), "kcoord status -o wide").CombinedOutput()
		if err == nil && !matches(want, string(out)) {
			return fmt.Errorf("it is:\n%s", out)
		}
		return err
	})
}

// prometheus scrapes all machines, and has the package's alerts.
type prometheus struct{ t *testing.T }

const prometheusAddress = "127.0.0.1:9090" // in the test's own network

func (o *operator) startPrometheus() prometheus {
	settings := "global: {scrape_interval: 5s, evaluation_interval: 5s}\n" +
		strings.Replace(read(o.t, examples+"prometheus.yml"), "targets: [", "targets: ["+o.site.spare.host()+":9095, ", 1)
	write(o.t, filepath.Join(o.site.laptop, "prometheus.yml"), settings)
	cmd := exec.Command("prometheus", "--config.file=prometheus.yml", "--web.listen-address="+prometheusAddress, "--storage.tsdb.path="+o.t.TempDir())
	cmd.Dir = o.site.laptop
	rig.Background(o.t, "prometheus", cmd)
	return prometheus{o.t}
}

// await waits until the alerts are as wanted: their name, state and broker. It ignores other pending alerts, because a
// restart causes some.
func (p prometheus) await(want string) {
	p.t.Helper()
	const limit = 5 * time.Minute // the alerts wait for two
	var got string
	for began := time.Now(); time.Since(began) < limit; time.Sleep(time.Second) {
		var resp struct {
			Status string
			Data   struct {
				Alerts []struct {
					Labels map[string]string
					State  string
				}
			}
		}
		out, _ := exec.Command("curl", "--silent", "--noproxy", "*", "http://"+prometheusAddress+"/api/v1/alerts").Output() // it may be starting
		if json.Unmarshal(out, &resp) != nil || resp.Status != "success" {
			continue
		}
		var alerts []string
		for _, a := range resp.Data.Alerts {
			if a.State == "firing" || strings.Contains(a.Labels["alertname"], "Sidecar") {
				alerts = append(alerts, fmt.Sprint(a.Labels["alertname"], " ", a.State, " ", a.Labels["broker"]))
			}
		}
		slices.Sort(alerts)
		if got = strings.Join(slices.Compact(alerts), ", "); got == want {
			return
		}
	}
	p.t.Errorf("the alerts are %q, want %q", got, want)
}
