//go:build !linux

package server

// monotonicMicros returns 0, because systemd runs only on Linux.
func monotonicMicros() int64 { return 0 }
