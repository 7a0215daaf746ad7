package rig

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

// NewCgroup returns the folder of a new cgroup below that of the test. It needs root on Linux.
func NewCgroup(t T) string {
	t.Helper()
	find := func(file, pattern string) string {
		text, err := os.ReadFile(file)
		Check(t, err)
		match := regexp.MustCompile(pattern).FindSubmatch(text)
		if match == nil {
			t.Fatal("this test needs a mounted cgroup2 file system")
		}
		return string(match[1])
	}
	own := filepath.Join(find("/proc/self/mounts", `(?m)^\S+ (\S+) cgroup2 `), find("/proc/self/cgroup", `(?m)^0::(.*)`))
	dir, err := os.MkdirTemp(own, "kcoord-test-")
	Check(t, err)
	t.Cleanup(func() { Retry(t, "the removal of "+dir, func() error { return removeCgroup(dir) }) })
	return dir
}

// removeCgroup removes only the folders, because their files belong to the kernel.
func removeCgroup(dir string) error {
	var folders []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			folders = append(folders, path)
		}
		return err
	})
	for _, folder := range slices.Backward(folders) {
		if err == nil {
			err = os.Remove(folder)
		}
	}
	return err
}
