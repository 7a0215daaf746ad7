//go:build !linux

package rig

import "os/exec"

// endWithParent needs Linux.
func endWithParent(*exec.Cmd) {}
