//go:build !linux

package clienttest

import "syscall"

func killWithParent() *syscall.SysProcAttr { return nil }
