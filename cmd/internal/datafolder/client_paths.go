package datafolder

import (
	"os"
	"path/filepath"
	"strings"
)

// pathsFile remembers the results of this node's self-test, which follows a client's way to the coordinator step by step. The
// first line describes the listeners, and each further line is a step that has worked.
//
// The file's only effect is that a listed step raises an alarm if it stops answering. So backups leave the file out, and an
// operator may delete it.
const pathsFile = "client-paths"

// WorkedPaths returns the steps of the node's self-test that have worked, as RememberPaths has stored them. It returns nil if
// they were stored for other listeners.
func WorkedPaths(folder, listeners string) []string {
	text, _ := os.ReadFile(filepath.Join(folder, pathsFile)) // a new folder does not have the file
	if steps, isSame := strings.CutPrefix(string(text), listeners+"\n"); isSame {
		return strings.Split(strings.TrimSuffix(steps, "\n"), "\n")
	}
	return nil
}

// RememberPaths stores the steps of the node's self-test that have worked. The argument listeners describes the node's listeners,
// and must be a single line.
func RememberPaths(folder, listeners string, steps []string) error {
	return replaceFile(filepath.Join(folder, pathsFile), listeners+"\n"+strings.Join(steps, "\n")+"\n")
}
