//go:build !unix

package server

// openFileLimit returns how many files the process may open, or 0 if there is no limit.
func openFileLimit() int { return 0 }
