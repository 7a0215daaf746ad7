// Package backupbench measures kcoord backup save and restore with real processes, on Linux:
//
//	go test ./test/backupbench -run '^$' -bench . -benchtime 5x
//
// It reports the medians of the iterations. Compare the sizes to see whether memory grows with them.
package backupbench
