//go:build linux && kafka && full

package production

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// machine has its own systemd.
type machine struct {
	id       int32 // of its broker
	name, ip string
	network  rig.Host
	process  *rig.Process
}

func (m *machine) host() string { return m.name + ".example.com" }

func (m *machine) root() string { return fmt.Sprintf("/proc/%d/root", m.process.PID()) }

// boot starts the machine with some more files than this computer has. All its users can read Kafka's jars.
func (m *machine) boot(t *testing.T, files map[string]string) {
	dir := t.TempDir()
	for name, text := range files {
		write(t, filepath.Join(dir, name), text)
	}
	jars := filepath.Dir(filepath.Dir(rig.Jars(t, rig.KafkaVersion)))
	script, err := filepath.Abs("testdata/boot.sh")
	rig.Check(t, err)
	line := slices.Concat([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, rig.NewCgroup(t)}, m.network.Wrapper(),
		[]string{"unshare", "--cgroup", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "sh", script, m.name, t.TempDir(), dir, jars})
	m.process = rig.Background(t, m.name, exec.Command(line[0], line[1:]...))
	// Before this socket exists, a command could still reach this computer's files.
	rig.Await(t, "systemd on "+m.name, func() bool {
		if !m.process.Runs() {
			t.Fatalf("%s has not booted", m.name)
		}
		_, err := os.Stat(m.root() + "/run/systemd/private")
		return err == nil
	})
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := m.command(context.Background(), "sudo journalctl -u kcoord -o cat | tail -n 60; sudo journalctl -u kafka -u broker -u kcoord-guard | tail -n 40").CombinedOutput()
			t.Logf("the log of %s ends with:\n%s", m.name, log)
		}
	})
}

// command returns a shell that runs a script in the home folder of an ordinary user, who may use sudo. Like a shell
// that was opened before the first command, it lacks the groups that the user has joined since.
func (m *machine) command(ctx context.Context, script string) *exec.Cmd {
	args := []string{fmt.Sprintf("--pid=/proc/%d/ns/pid_for_children", m.process.PID()), "--target", fmt.Sprint(m.process.PID()),
		"--mount", "--net", "--uts", "--ipc", "--cgroup", "setpriv", "--reuid=operator", "--regid=users", "--clear-groups", "bash", "-ec", "cd; " + script}
	cmd := exec.CommandContext(ctx, "nsenter", args...)
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/bin:/bin", "HOME=/home/operator", "LANG=C.UTF-8"}
	return cmd
}
