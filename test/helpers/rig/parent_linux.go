package rig

import (
	"os/exec"
	"syscall"
)

// endWithParent makes the kernel kill a process after a panic or a timeout of the tests, which skips their cleanups.
func endWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
