//go:build full

package largeplans

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/rig"
)

const limitMB = 500

var (
	offsets   = flag.Int("offsets", 1_000_000, "the number of offsets of all groups together")
	fewGroups = flag.Int("groups", 10, "the number of groups in TestFewGroups")
)

func TestMain(m *testing.M) { rig.Main(m) }

func TestManyGroups(t *testing.T) {
	s := start(t, *offsets/200)
	s.run("import", "--from", s.broker, "--yes")
	s.run("reset", "--all-groups", "--all-topics", "--to-earliest", "--yes")
}

func TestFewGroups(t *testing.T) {
	s := start(t, *fewGroups)
	s.run("import", "--from", s.broker, "--yes")
	s.run("reset", "--from-file", s.run("reset", "--all-groups", "--all-topics", "--shift-by=-1", "--export"), "--dry-run")
	s.run("apply", s.run("reset", "group-0", "--all-topics", "--to-earliest", "-o", "yaml"), "--yes")
	s.run("reset", "--all-groups", "--all-topics", "--to-latest", "--yes")
}

// site is a kcoord in front of a broker, whose groups have a million offsets together.
type site struct {
	t      *testing.T
	node   *rig.Node
	broker string
}

func start(t *testing.T, groups int) site {
	const partitions = 100
	var topics []string
	committed := kadm.Offsets{}
	for i := range *offsets / groups / partitions {
		topics = append(topics, fmt.Sprint("orders-", i))
		for p := range int32(partitions) {
			committed.AddOffset(topics[i], p, 7, -1)
		}
	}
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, topics...))
	rig.Check(t, err)
	t.Cleanup(broker.Close)
	s := site{t: t, broker: broker.ListenAddrs()[0]}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.broker))
	rig.Check(t, err)
	defer client.Close()
	for i := range groups {
		rig.Check(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), fmt.Sprint("group-", i), committed))
	}
	s.node = rig.NewNode(t, rig.Settings{"upstream": s.broker})
	s.node.Start()
	s.node.AwaitReady()
	return s
}

// run runs a subcommand of kcoord offsets, checks the memory of both processes, and returns the file with its output.
func (s site) run(args ...string) string {
	s.t.Helper()
	out, err := os.Create(filepath.Join(s.t.TempDir(), "output"))
	rig.Check(s.t, err)
	defer out.Close()
	var stderr strings.Builder
	cmd := exec.CommandContext(s.t.Context(), rig.Executable(s.t), append([]string{"offsets", "--admin", s.node.Settings["admin"]}, args...)...)
	cmd.Stdout, cmd.Stderr = out, &stderr
	began := time.Now()
	rig.Check(s.t, cmd.Start())
	// The rusage of a child includes the memory of this process. So read the peak until the child has exited.
	command, tick := 0, time.Tick(2*time.Millisecond)
	for peak := peakMB(cmd.Process.Pid); peak > 0; peak = peakMB(cmd.Process.Pid) {
		command = peak
		<-tick
	}
	if err := cmd.Wait(); err != nil {
		s.t.Fatalf("%s: %v: %.2000s", args, err, &stderr)
	}
	server := peakMB(s.node.PID())
	s.t.Logf("%s: command %d MB, server %d MB, %.1f s", args, command, server, time.Since(began).Seconds())
	if command == 0 || server == 0 || max(command, server) > limitMB {
		s.t.Errorf("want at most %d MB in each process", limitMB)
	}
	return out.Name()
}

// peakMB returns the highest resident memory of a process, or 0 if it has exited.
func peakMB(pid int) int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib int
	_, _ = fmt.Sscan(rest, &kib)
	return (kib*1024 + 999_999) / 1_000_000
}
