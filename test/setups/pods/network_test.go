//go:build helm && linux

package pods

import (
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// These addresses exist only in the test's own namespaces.
const (
	subnet = "10.30.0"
	router = subnet + ".254" // also the DNS server and the broker
)

var isIsolated = flag.Bool("isolated", false, "a test sets this when it restarts itself in new namespaces")

// isolate runs the test again in a child process, with its own network, mounts and process ids. It calls body there.
func isolate(t *testing.T, body func()) {
	if *isIsolated {
		// The rig's processes die with the thread that started them, and starting a container uses up a thread.
		runtime.LockOSThread()
		defer func() {
			if t.Failed() {
				fmt.Fprintln(t.Output(), logsHeading)
			}
		}()
		enterNamespaces(t)
		body()
		return
	}
	if os.Geteuid() != 0 {
		t.Fatal("this test needs root, because it creates namespaces")
	}
	t.Parallel()
	self, err := os.Executable()
	rig.Check(t, err)
	child := exec.Command("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		self, "-isolated", "-test.v", "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "KCOORD_BIN="+rig.Executable(t), "TMPDIR=/run")
	var output strings.Builder
	child.Stdout = io.MultiWriter(t.Output(), &output)
	child.Stderr = child.Stdout
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	err = child.Run()
	if err != nil {
		t.Fatalf("%v, after these steps:\n%s", err, lastSteps(output.String()))
	}
}

// logsHeading separates the steps of a failed test from the logs that its cleanup prints.
const logsHeading = "the test has failed, and the logs follow"

// lastSteps returns the last messages before the logs, including the reason for the failure. Each takes one line, because
// CI keeps only about the last ten lines of a test.
func lastSteps(output string) string {
	const continuation = "\n        " // package testing indents the later lines of a message
	steps, _, _ := strings.Cut(output, logsHeading)
	var lines []string
	for line := range strings.Lines(strings.ReplaceAll(strings.TrimSpace(steps), continuation, " | ")) {
		lines = append(lines, fmt.Sprintf("%.1000s", strings.Join(strings.Fields(line), " ")))
	}
	return strings.Join(lines[max(0, len(lines)-7):], "\n")
}

// enterNamespaces makes this process the router of the pods, and a client in another Kubernetes namespace. It refuses
// to change the namespaces of the machine.
func enterNamespaces(t *testing.T) {
	if os.Getpid() != 1 || ip(t, "route") != "" {
		t.Fatal("these namespaces are in use: run the test without -isolated")
	}
	resolver, err := filepath.EvalSymlinks("/etc/resolv.conf")
	rig.Check(t, err)
	rig.Check(t, syscall.Mount("tmpfs", "/run", "tmpfs", 0, ""))
	if strings.HasPrefix(resolver, "/run/") { // the new mount hides the target of the link
		writeFile(t, resolver, "", 0o644)
	}
	writeFile(t, "/run/client.conf", resolvConf("apps"), 0o644)
	rig.Check(t, syscall.Mount("/run/client.conf", resolver, "", syscall.MS_BIND, ""))
	rig.Check(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	ip(t, "link set lo up")
	ip(t, "address add %s/32 dev lo", router)
	// Packets for an address without a pod vanish, so their senders must time out.
	ip(t, "link add name void up arp off type veth peer name sink")
	ip(t, "link set sink up")
	ip(t, "route add %s.0/24 dev void src %s", subnet, router)
}

// ip runs the command of that name, and returns its output.
func ip(t *testing.T, format string, args ...any) string {
	t.Helper()
	command := fmt.Sprintf(format, args...)
	return strings.TrimSpace(rig.Output(t, exec.Command("ip", strings.Fields(command)...)))
}

// link is the network namespace of one start of a pod.
type link struct {
	name, address string
	ordinal       int
}

// network gives out the links.
type network struct {
	t     *testing.T
	count int
	free  []link
}

// connect returns a link with a new address. Every second link gets the last address of another pod, if one is free.
func (n *network) connect(ordinal int) link {
	n.count++
	l := link{name: fmt.Sprint("pod", n.count), address: fmt.Sprint(subnet, ".", n.count), ordinal: ordinal}
	if i := slices.IndexFunc(n.free, func(old link) bool { return old.ordinal != ordinal }); i >= 0 && n.count%2 == 0 {
		l.address = n.free[i].address
		n.free = slices.Delete(n.free, i, i+1)
	}
	ip(n.t, "netns add %s", l.name)
	ip(n.t, "link add name %s up type veth peer name eth0 netns %[1]s", l.name)
	ip(n.t, "-n %s link set lo up", l.name)
	ip(n.t, "-n %s link set eth0 up", l.name)
	ip(n.t, "-n %s address add %s peer %s dev eth0", l.name, l.address, router)
	ip(n.t, "-n %s route add default via %s", l.name, router)
	ip(n.t, "route add %s dev %s src %s", l.address, l.name, router)
	return l
}

// disconnect removes a link. The other ends of its connections get no notice.
func (n *network) disconnect(l link) {
	ip(n.t, "link delete %s", l.name)
	n.free = slices.Insert(n.free, 0, l)
}
