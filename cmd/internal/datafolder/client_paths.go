package datafolder

import (
	"os"
	"path/filepath"
	"strings"
)

// pathsFile lists the steps on the path of clients that have worked from this node. Its first line describes the listeners.
// The file only makes a failing step an alarm, so backups leave it out, and an operator may delete it.
const pathsFile = "client-paths"

// WorkedPaths returns the lines that RememberPaths has stored for the same listeners.
func WorkedPaths(folder, listeners string) []string {
	text, _ := os.ReadFile(filepath.Join(folder, pathsFile)) // a new folder has none
	if steps, isSame := strings.CutPrefix(string(text), listeners+"\n"); isSame {
		return strings.Split(strings.TrimSuffix(steps, "\n"), "\n")
	}
	return nil
}

// RememberPaths stores the steps that have worked. The argument listeners is one line.
func RememberPaths(folder, listeners string, steps []string) error {
	return replaceFile(filepath.Join(folder, pathsFile), listeners+"\n"+strings.Join(steps, "\n")+"\n")
}
