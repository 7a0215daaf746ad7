//go:build unix

package server

import "golang.org/x/sys/unix"

// openFileLimit returns how many files the process may open, or 0 if there is no limit.
func openFileLimit() int {
	var l unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &l) != nil || l.Cur > 1<<30 {
		return 0
	}
	return int(l.Cur)
}
