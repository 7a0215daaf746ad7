//go:build kafka

package conform

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/clients/conform/scenario"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// clusterScript is a quorum of kcoords that .ci/cluster runs.
type clusterScript struct {
	dir string
	env []string
}

func newClusterScript(t *testing.T) clusterScript {
	c := clusterScript{dir: t.TempDir()}
	c.env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "KCOORD_") })
	c.env = append(c.env, "CLUSTER="+c.dir, "KCOORD="+rig.Executable(t))
	t.Cleanup(func() {
		if t.Failed() {
			c.showLogs(t)
		}
		if _, err := c.run("end"); err != nil {
			t.Error(err)
		}
	})
	return c
}

func (c clusterScript) run(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "../../../.ci/cluster", args...)
	cmd.Env, cmd.Stderr = c.env, &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf(".ci/cluster %s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	return string(out), err
}

func (c clusterScript) showLogs(t *testing.T) {
	files, _ := filepath.Glob(filepath.Join(c.dir, "*", "log"))
	for _, file := range files {
		log, _ := os.ReadFile(file)
		t.Logf("the log of node %s ends with:\n%s", filepath.Base(filepath.Dir(file)), log[max(0, len(log)-4000):])
	}
}

func TestQuorumPort(t *testing.T) {
	t.Parallel()
	suite{
		scenarios: pick(t, "^quorum/"),
		private:   func(t *testing.T) scenario.Target { return scenario.Target{Cluster: newClusterScript(t).run} },
	}.run(t)
}

// TestClusterScript covers the commands that no scenario uses.
func TestClusterScript(t *testing.T) {
	t.Parallel()
	cluster := newClusterScript(t)
	run := func(args ...string) []string {
		out, err := cluster.run(args...)
		rig.Check(t, err)
		return strings.Fields(out)
	}
	first := run("start", "1")
	run("stop", "1")
	if _, err := rig.Address(first[1]).DescribeQuorum(); err == nil {
		t.Error("the node responds after stop")
	}
	if moved := run("start-node", "1", "moved"); moved[0] != first[0] || moved[1] == first[1] || moved[2] != first[2] {
		t.Errorf("node %v moved to %v, want only another address", first, moved)
	}
	run("end")
	if _, err := os.Stat(cluster.dir); err == nil {
		t.Error("the folder exists after end")
	}
}

// TestKafkasQuorumTool manages a quorum of kcoords with kafka-metadata-quorum.
func TestKafkasQuorumTool(t *testing.T) {
	t.Parallel()
	cluster := newClusterScript(t)
	address, directory := map[int]string{}, map[int]string{}
	run := func(args ...string) {
		out, err := cluster.run(args...)
		rig.Check(t, err)
		for line := range strings.Lines(out) {
			fields := strings.Fields(line)
			id, _ := strconv.Atoi(fields[0])
			address[id], directory[id] = fields[1], fields[2]
		}
	}
	// expect repeats the tool until its output matches, because a node may still be catching up.
	expect := func(pattern string, node int, args ...string) (out string) {
		args = append([]string{"--bootstrap-controller", address[node]}, args...)
		rig.Retry(t, "output that matches "+pattern, func() error {
			out, _ = rig.Tool(t, "org.apache.kafka.tools.MetadataQuorumCommand", args...) // some expected outputs are errors
			if !regexp.MustCompile("(?m)" + pattern).MatchString(out) {
				return fmt.Errorf("kafka-metadata-quorum %s printed:\n%s", strings.Join(args, " "), out)
			}
			return nil
		})
		return out
	}

	run("start", "3")
	run("observer", "4")
	expect(`^4\s+`+directory[4]+`\s.* ms ago\s+Observer`, 4, "describe", "--replication", "--human-readable")

	config := rig.WriteProperties(t, rig.Settings{
		"process.roles": "controller", "node.id": "4", "log.dirs": filepath.Join(cluster.dir, "4", "data"),
		"controller.listener.names": "CONTROLLER", "listeners": "CONTROLLER://" + address[4],
	})
	expect("^Added controller 4", 1, "--command-config", config, "add-controller")
	expect("DuplicateVoterException", 2, "--command-config", config, "add-controller")
	status := expect("^CurrentVoters:.*CONTROLLER://"+address[4], 3, "describe", "--status")

	id := regexp.MustCompile(`LeaderId:\s*(\d+)`).FindStringSubmatch(status)[1]
	leader, _ := strconv.Atoi(id)
	run("kill", id) // the tool must wait for the election
	expect("^Removed .*controller "+id, leader%4+1, "remove-controller", "-i", id, "--controller-directory-id="+directory[leader])
}
