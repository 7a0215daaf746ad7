//go:build kafka && full

package quorumsoak

import (
	"cmp"
	"flag"
	"maps"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var (
	replace    = flag.Bool("replace", true, "TestAllFaults also replaces every node")
	isIsolated = flag.Bool("isolated", false, "TestAllFaults sets this when it restarts itself in new namespaces")
)

func TestAllFaults(t *testing.T) {
	h := &hosts{disks: map[*rig.Node]*os.File{}}
	faults := maps.Clone(processFaults)
	maps.Copy(faults, h.diskFaults())
	maps.Copy(faults, h.networkFaults())
	names := chooseFaults(t, faults)
	if !*isIsolated {
		runInNamespaces(t)
		return
	}
	enterNamespaces(t)
	brokers := rig.NewBrokers(t, 1, nil)
	broker := brokers[0]
	broker.Client.Address = router + ":9092"
	broker.Client.Advertised = broker.Client.Address
	broker.Start()
	h.soak = newSoak(t, *seed, brokers, 2*voterCount, withSharedAddress)
	h.createNetwork()
	h.createCertificate()
	h.createDisks()
	h.start()
	if *replace {
		h.replaceNodes()
	}
	h.injectFaults(faults, names, cmp.Or(*duration, 10*time.Minute))
	h.finish()
}

// hosts is a soak in which each node has a network namespace and a file system of its own.
type hosts struct {
	*soak
	disks map[*rig.Node]*os.File // the root of each file system
}

// runInNamespaces runs the test again in a child process, with its own network, mounts and process ids.
func runInNamespaces(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Fatal("this test needs root, because it creates namespaces and loop devices")
	}
	rig.Jars(t, rig.KafkaVersion) // the child cannot download anything
	self, err := os.Executable()
	rig.Check(t, err)
	args := []string{
		"--net", "--mount", "--pid", "--fork", "--kill-child=TERM", "--mount-proc",
		self, "-isolated", "-test.v", "-test.run=^" + t.Name() + "$",
	}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	child := exec.Command("unshare", args...)
	child.Env = append(os.Environ(), "KCOORD_BIN="+rig.Executable(t))
	child.Stdout, child.Stderr = t.Output(), t.Output()
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	rig.Check(t, child.Run())
}

// enterNamespaces prepares the child's namespaces. It refuses to change those of the machine.
func enterNamespaces(t *testing.T) {
	if os.Getpid() != 1 || run(t, "ip", "route") != "" {
		t.Fatal("these namespaces are in use: run the test without -isolated")
	}
	run(t, "mount", "-t", "tmpfs", "tmpfs", "/run")
	ip(t, "link set lo up")
	ip(t, "address add %s/32 dev lo", router)
}

// run runs a program that must succeed, and returns its output.
func run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

// replaceNodes replaces each voter with a node at a new address. It runs before the faults, because their delayed
// client errors would be blamed on the replacement.
func (h *hosts) replaceNodes() {
	h.workers.forbid(anyError)
	defer h.workers.forbid(noError)
	for i := range voterCount {
		old, next := h.nodes[i], h.nodes[voterCount+i]
		h.logf("replace %s with %s; %s leads", old, next, h.awaitHealthy())
		h.voters.Add(next)
		h.voters.Remove(old)
		// Clients need time to find the next leader. franz-go reports an error if it picks the dead one twice in a row.
		h.workers.awaitTransactions()
		h.workers.awaitTransactions()
		old.Stop()
		h.offsets.awaitCommits()
		h.workers.awaitTransactions()
	}
}
