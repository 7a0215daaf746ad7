package clienttest

import "syscall"

// killWithParent lets the kernel kill the child when the test process ends without cleaning up, for example after a
// timeout.
func killWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
