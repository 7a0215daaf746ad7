//go:build linux && kafka && full

package production

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// sleepingBroker takes as long to start as /run/slow-start exists, and as long to stop as /run/slow-stop exists.
const sleepingBroker = `[Service]
ExecStartPre=sh -c 'while test -e /run/slow-start; do sleep .05; done'
ExecStart=sleep infinity
ExecStop=sh -c 'while test -e /run/slow-stop; do sleep .05; done'
Restart=on-failure
`

// TestDropIns ties a stand-in for a broker to a real kcoord. The broker's unit has another name, and is not enabled.
func TestDropIns(t *testing.T) {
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
			"etc/systemd/system/multi-user.target.d/kcoord.conf": "[Unit]\nWants=kcoord.service\n",
		})
		u.await("active", "active")

		for _, c := range []struct {
			name string
			do   func()
		}{
			{"a crash", u.crash},
			{"a hang", func() { u.signal("STOP") }},
			{"SIGTERM", func() { u.signal("TERM") }},
			{"a crash and failed starts", u.crashAndFail},
			{"a restart", func() { u.run("systemctl restart kcoord") }},
			{"stop and start", func() {
				u.run("systemctl stop kcoord")
				u.await("inactive", "inactive")
				u.run("systemctl start kcoord")
			}},
			{"crashes while the broker stops", func() { u.slowly("stop", func() { u.crash(); u.crash(); u.crashAndFail() }) }},
			{"a crash while the broker starts", func() {
				u.slowly("start", func() { u.crash(); u.awaitState("broker", "activating"); u.crash() })
			}},
			{"a crash while the operator restarts the broker", func() {
				u.slowly("stop", func() {
					u.run("systemctl restart --no-block broker")
					u.awaitState("broker", "deactivating")
					u.crash()
				})
			}},
			{"the operator stops the broker, and restarts kcoord", func() { u.run("systemctl stop broker"); u.crash(); u.run("systemctl restart kcoord") }},
			{"the operator stops both, and starts the broker", func() {
				u.run("systemctl stop broker")
				u.crash()
				u.run("systemctl stop kcoord; systemctl start broker")
			}},
		} {
			t.Log("the broker starts again after: ", c.name)
			before := u.show("broker", "InvocationID")
			c.do()
			u.await("active", "active")
			if u.show("broker", "InvocationID") == before {
				t.Errorf("%s: the broker has not stopped", c.name)
			}
		}

		for _, c := range []struct {
			name string
			do   func()
		}{
			{"crashes", func() { u.run("systemctl stop broker"); u.crash(); u.signal("TERM"); u.crashAndFail() }},
			{"a crash while it stops", func() {
				u.slowly("stop", func() { u.run("systemctl stop --no-block broker"); u.awaitState("broker", "deactivating"); u.crash() })
				u.crash()
			}},
		} {
			t.Log("a stopped broker stays stopped after: ", c.name)
			before := u.show("broker", "ActiveEnterTimestampMonotonic")
			c.do()
			u.await("active", "inactive")
			if u.show("broker", "ActiveEnterTimestampMonotonic") != before {
				t.Errorf("%s: the broker has run meanwhile", c.name)
			}
			u.run("systemctl start broker")
			u.crash()
			u.await("active", "active")
		}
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

func (u units) crash() { u.signal("KILL") }

// crashAndFail is like crash, but the next two starts fail.
func (u units) crashAndFail() {
	u.t.Helper()
	u.run("mv /etc/kcoord/kcoord.yaml /run; systemctl kill --signal KILL kcoord")
	seen := map[string]bool{}
	rig.Await(u.t, "three new starts", func() bool {
		seen[u.show("kcoord", "NRestarts")] = true
		return len(seen) > 3
	})
	if u.show("broker", "ActiveState") == "active" {
		u.t.Error("the broker runs without kcoord")
	}
	u.run("mv /run/kcoord.yaml /etc/kcoord")
	u.awaitState("kcoord", "active")
}

// slowly lets the broker's start or stop last until do returns.
func (u units) slowly(step string, do func()) {
	u.run("touch /run/slow-" + step)
	do()
	u.run("rm /run/slow-" + step)
}
