package rig

import (
	"os"
	"path/filepath"
	"strings"
)

// InRepository turns a path from the top of the repository into a path from the test's folder.
func InRepository(t T, path string) string {
	t.Helper()
	dir, err := os.Getwd()
	Check(t, err)
	for depth := range strings.Count(dir, "/") {
		top := strings.Repeat("../", depth)
		if _, err := os.Stat(top + "go.mod"); err == nil {
			return filepath.Join(top, path)
		}
	}
	t.Fatalf("%s is not in the repository", dir)
	return ""
}
