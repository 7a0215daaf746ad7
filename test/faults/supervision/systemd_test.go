//go:build linux && kafka && full

package supervision

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestSystemd(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Fatal("this test needs root, because it creates namespaces and a cgroup")
	}
	t.Parallel()
	s := newDeployment(t)
	all := make([]supervisor, len(s.hosts))
	for i, h := range slices.Backward(s.hosts) { // the first node formats its folder only when the others answer
		m, format := startManager(t, h), rig.Background(t, "format", command(h.format...))
		rig.Await(t, "the data folder", func() bool { return !format.Runs() })
		m.systemctl("start", "kcoord.socket") // it holds a port of the sidecar, and must give way
		m.systemctl("start", "kafka")
		all[i] = m
	}
	r, victim := newTrial(s, all), all[0].(*manager)
	r.failSidecar()
	broker := victim.show("InvocationID", "kafka")
	r.step("the operator restarts the sidecar", func() { victim.systemctl("restart", "kcoord") })
	if victim.show("InvocationID", "kafka") != broker {
		t.Error("the restart of the sidecar has restarted the broker")
	}
	r.step("the operator stops the sidecar", func() {
		victim.systemctl("stop", "kcoord")
		rig.Await(t, "the broker to stop", func() bool { return !victim.brokerRuns() })
		r.awaitCommits()
		victim.systemctl("start", "kcoord")
	})
	r.expectNoNeedlessRestarts()
}

// manager is a systemd that knows only the units of one host.
type manager struct {
	t       *testing.T
	dir     string
	process *rig.Process
}

// managerScript runs in new namespaces. The shell remains process 1, because systemd would otherwise boot the machine.
const managerScript = `set -e
mount -t tmpfs tmpfs /run
mkdir -p /run/systemd/system
mkdir -m 700 /run/user
mount -t cgroup2 cgroup2 /sys/fs/cgroup
/lib/systemd/systemd --user --log-target=null &
wait`

// sandbox matches the settings that need a system manager, or that would hide the test's files.
var sandbox = regexp.MustCompile(`(?m)^(DynamicUser|Private\w+|Protect\w+)=.*`)

func startManager(t *testing.T, h *host) *manager {
	m := &manager{t: t, dir: t.TempDir()}
	units, log := filepath.Join(m.dir, "units"), filepath.Join(m.dir, "log")
	rig.Check(t, os.CopyFS(units, os.DirFS(packaging+"sidecar")))
	run := func(line []string) string {
		return fmt.Sprintf("[Service]\nStandardOutput=append:%s\nExecStart=\nExecStart=\"%s\"\n", log, strings.Join(line, `" "`))
	}
	for name, text := range map[string]string{
		"default.target": "[Unit]\n", "basic.target": "[Unit]\n",
		"kafka.service":                    run(h.broker) + "Restart=on-failure\n",
		"kcoord.service":                   sandbox.ReplaceAllString(read(t, packaging+"kcoord.service"), ""),
		"kcoord.socket":                    "[Socket]\nListenStream=" + h.addresses["9092"] + "\n",
		"kcoord.service.d/test.conf":       run(h.sidecar),
		"kcoord-guard.service":             sandbox.ReplaceAllString(read(t, packaging+"sidecar/kcoord-guard.service"), ""),
		"kcoord-guard.service.d/test.conf": run([]string{rig.Executable(t), "guard"}) + "Environment=PATH=" + m.dir + "\n",
	} {
		write(t, filepath.Join(units, name), text)
	}
	systemctl, err := exec.LookPath("systemctl")
	rig.Check(t, err)
	rig.Check(t, os.WriteFile(filepath.Join(m.dir, "systemctl"), []byte("#!/bin/sh\nexec "+systemctl+" --user \"$@\"\n"), 0o755)) // for the guard
	t.Cleanup(func() {
		if text, _ := os.ReadFile(log); t.Failed() {
			t.Logf("the log of host %d ends with:\n%s", h.index, text[max(0, len(text)-8000):])
		}
	})
	cmd := command("sh", "-c", `echo $$ >"$0/cgroup.procs" && exec unshare --cgroup --mount --pid --fork --kill-child --mount-proc sh -c "$1"`,
		rig.NewCgroup(t), managerScript)
	cmd.Env = append(cmd.Env, "HOME="+m.dir, "XDG_RUNTIME_DIR=/run/user", "SYSTEMD_UNIT_PATH="+units,
		"SYSTEMD_GENERATOR_PATH="+m.dir+"/none", "SYSTEMD_ENVIRONMENT_GENERATOR_PATH="+m.dir+"/none")
	m.process = rig.Background(t, fmt.Sprint("systemd ", h.index), cmd)
	// Before this socket exists, nsenter could find the machine's namespaces, and systemctl another manager.
	rig.Retry(t, "systemd to start", func() error {
		if !m.process.Runs() {
			t.Fatal("systemd has exited")
		}
		_, err := os.Stat(fmt.Sprintf("/proc/%d/root/run/user/systemd/private", m.process.PID()))
		return err
	})
	return m
}

func (m *manager) systemctl(args ...string) string {
	m.t.Helper()
	ns := fmt.Sprintf("/proc/%d/ns/", m.process.PID())
	cmd := command(append([]string{"nsenter", "--mount=" + ns + "mnt", "--pid=" + ns + "pid_for_children", "systemctl", "--user"}, args...)...)
	cmd.Env = append(cmd.Env, "XDG_RUNTIME_DIR=/run/user")
	return strings.Join(strings.Fields(rig.Output(m.t, cmd)), " ")
}

func (m *manager) show(property string, units ...string) string {
	return m.systemctl(append([]string{"show", "--value", "--property", property}, units...)...)
}

func (m *manager) signalSidecar(s syscall.Signal) {
	m.systemctl("kill", "--signal", strconv.Itoa(int(s)), "kcoord")
}

func (m *manager) brokerRuns() bool  { return m.show("MainPID", "kafka") != "0" }
func (m *manager) starts() string    { return m.show("InvocationID", "kcoord", "kafka") }
func (m *manager) lastCheck() string { return m.show("WatchdogTimestampMonotonic", "kcoord") }
func (m *manager) powerOff()         { m.process.Kill() }
