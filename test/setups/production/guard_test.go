//go:build linux && kafka && full

package production

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// sleepingBroker takes as long to stop as /run/slow-stop exists.
const sleepingBroker = `[Service]
ExecStart=sleep infinity
ExecStop=sh -c 'while test -e /run/slow-stop; do sleep .05; done'
Restart=on-failure
`

// TestGuard runs a real kcoord and its guard beside a stand-in for a broker. The broker's unit has another name.
func TestGuard(t *testing.T) {
	rig.Isolate(t, func(network *rig.Network) {
		packaged := func(file string) string {
			return strings.ReplaceAll(read(t, "../../../packaging/"+file), "kafka.service", "broker.service")
		}
		u := units{t, &machine{name: "kafka1", network: network.AddHost()}}
		u.boot(t, map[string]string{
			"etc/hosts":                                          "127.0.0.1 localhost kafka1\n",
			"usr/local/bin/kcoord":                               read(t, rig.Executable(t)),
			"etc/kcoord/kcoord.yaml":                             "upstream: 127.0.0.1:9092\nlisten: 127.0.0.1:9192\n",
			"etc/systemd/system/broker.service":                  sleepingBroker,
			"etc/systemd/system/broker.service.d/kcoord.conf":    packaged("sidecar/kafka.service.d/kcoord.conf"),
			"etc/systemd/system/kcoord.service":                  packaged("kcoord.service"),
			"etc/systemd/system/kcoord.service.d/kafka.conf":     packaged("sidecar/kcoord.service.d/kafka.conf"),
			"etc/systemd/system/kcoord-guard.service":            packaged("sidecar/kcoord-guard.service"),
			"etc/systemd/system/multi-user.target.d/broker.conf": "[Unit]\nWants=broker.service\n",
		})
		u.await("active", "active")

		first := u.show("broker", "InvocationID")
		for name, do := range map[string]func(){
			"a crash":   func() { u.signal("KILL") },
			"a hang":    func() { u.signal("STOP") },
			"a restart": func() { u.run("systemctl restart kcoord") },
		} {
			do()
			u.awaitRecovery()
			if u.show("broker", "ActiveState") != "active" || u.show("broker", "InvocationID") != first {
				t.Fatalf("%s of kcoord has stopped the broker", name)
			}
		}

		t.Log("kcoord cannot start, and the guard crashes while the broker stops")
		u.run("touch /run/slow-stop; mv /etc/kcoord/kcoord.yaml /run; systemctl kill --signal KILL kcoord")
		u.awaitState("broker", "deactivating")
		u.run("systemctl kill --signal KILL kcoord-guard; rm /run/slow-stop")
		u.awaitState("broker", "inactive")
		u.run("mv /run/kcoord.yaml /etc/kcoord")
		u.await("active", "active")

		t.Log("a broker that the operator has stopped stays stopped")
		u.run("systemctl stop broker; systemctl restart kcoord")
		u.awaitRecovery()
		u.await("active", "inactive")

		t.Log("the guard ends with the broker's drop-in")
		u.run("systemctl start broker; rm /etc/systemd/system/broker.service.d/kcoord.conf; systemctl daemon-reload")
		u.awaitState("kcoord-guard", "inactive")
		u.await("active", "active")
	})
}

// units controls kcoord and the broker of a machine.
type units struct {
	t *testing.T
	*machine
}

func (u units) run(script string) string {
	u.t.Helper()
	return strings.TrimSpace(rig.Output(u.t, u.command(u.t.Context(), "sudo sh -ec '"+script+"'")))
}

func (u units) show(unit, property string) string {
	return u.run("systemctl show --value --property " + property + " " + unit)
}

func (u units) awaitState(unit, want string) {
	u.t.Helper()
	rig.Retry(u.t, unit+" to be "+want, func() error {
		if got := u.show(unit, "ActiveState"); got != want {
			return fmt.Errorf("it is %s", got)
		}
		return nil
	})
}

// await waits until both units have these states, and systemd has nothing left to do.
func (u units) await(kcoord, broker string) {
	u.t.Helper()
	u.awaitState("kcoord", kcoord)
	rig.Await(u.t, "the end of all jobs", func() bool { return u.run("systemctl list-jobs --no-legend") == "" })
	u.awaitState("broker", broker)
}

// signal returns when systemd has started kcoord again.
func (u units) signal(name string) {
	u.t.Helper()
	before := u.show("kcoord", "ActiveEnterTimestampMonotonic")
	u.run("systemctl kill --signal " + name + " kcoord")
	rig.Await(u.t, "a new kcoord", func() bool { return u.show("kcoord", "ActiveEnterTimestampMonotonic") != before })
}

// awaitRecovery waits for more reports of kcoord than the guard needs to forget all earlier faults.
func (u units) awaitRecovery() {
	u.t.Helper()
	const reports = 8
	seen := map[string]bool{}
	rig.Await(u.t, "kcoord's reports to the watchdog", func() bool {
		seen[u.show("kcoord", "WatchdogTimestampMonotonic")] = true
		return len(seen) > reports
	})
}
