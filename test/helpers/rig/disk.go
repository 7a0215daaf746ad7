package rig

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// StallDisk makes the node's syncs hang until the test ends. It needs strace and the right to trace the node.
func (n *Node) StallDisk() {
	n.t.Helper()
	var out transcript
	strace := exec.CommandContext(n.t.Context(), "strace", "-f", "-p", strconv.Itoa(n.process.PID()), "-o", os.DevNull,
		"-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_enter=600s")
	strace.Stderr = &out
	if err := strace.Start(); err != nil {
		n.t.Fatalf("this test needs strace: %v", err)
	}
	n.t.Cleanup(func() { _ = strace.Wait() })
	Await(n.t, "strace to start", func() bool { return strings.Contains(out.String(), "\n") })
	if !strings.Contains(out.String(), " attached") {
		n.t.Fatalf("strace cannot trace %s: %s", n, &out)
	}
}
