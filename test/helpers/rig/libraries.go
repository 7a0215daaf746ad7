package rig

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// ConfluentKafka is the current Python client on top of librdkafka, as an argument for Python.
const ConfluentKafka = "confluent-kafka==2.16.2"

// Python returns the path of an interpreter that can import some packages, each given as NAME==VERSION.
func Python(packages ...string) (string, error) {
	return virtualEnv("python3", pythonRelease, packages)
}

func virtualEnv(interpreter, release string, packages []string) (string, error) {
	dir, err := installOnce("python-"+release+"-"+strings.Join(packages, "+"), func(dir string) error {
		if err := runInstaller(interpreter, "-m", "venv", dir); err != nil {
			return err
		}
		return runInstaller(filepath.Join(dir, "bin", "python"),
			append([]string{"-m", "pip", "install", "--quiet", "--disable-pip-version-check"}, packages...)...)
	})
	return filepath.Join(dir, "bin", "python"), err
}

// Librdkafka returns the path of a release of the C library. It comes from a wheel for Python 3.9, which need not be installed.
func Librdkafka(version string) (string, error) {
	dir, err := installOnce("python-librdkafka-"+version, func(dir string) error {
		return runInstaller("python3", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--target", dir,
			"--python-version", "3.9", "--only-binary", ":all:", "confluent-kafka=="+version)
	})
	if err != nil {
		return "", err
	}
	files, _ := filepath.Glob(filepath.Join(dir, "*", "librdkafka*")) // fails only for a bad pattern
	if len(files) != 1 {
		return "", fmt.Errorf("%s has %d files of librdkafka instead of one", dir, len(files))
	}
	return files[0], nil
}

// NodeModules returns a value for NODE_PATH that provides an npm package, given as NAME@VERSION.
func NodeModules(pkg string) (string, error) {
	dir, err := installOnce("node-"+pkg, func(dir string) error {
		return runInstaller("npm", "install", "--no-audit", "--no-fund", "--omit=optional", "--ignore-scripts", "--prefix", dir, pkg)
	})
	return filepath.Join(dir, "node_modules"), err
}

// JavaClient returns a class path with a version of Kafka's Java client, and with more artifacts such as
// kafka-streams. Unlike Jars, it leaves out the broker and the tools.
func JavaClient(version string, more ...string) (string, error) {
	dir, err := installOnce(strings.Join(append([]string{"java-" + version}, more...), "+"), func(dir string) error {
		return fetchJars(dir, version, append([]string{"kafka-clients"}, more...)...)
	})
	return filepath.Join(dir, "*"), err
}

// JavaLibraries returns a class path with artifacts from Maven and their dependencies. Each is given as
// GROUP:ARTIFACT:VERSION.
func JavaLibraries(artifacts ...string) (string, error) {
	var names []string
	var dependencies []byte
	for _, artifact := range artifacts {
		group, rest, _ := strings.Cut(artifact, ":")
		name, version, _ := strings.Cut(rest, ":")
		names = append(names, name+"-"+version)
		dependencies = fmt.Appendf(dependencies, mavenDependency, group, name, version)
	}
	dir, err := installOnce("java-"+strings.Join(names, "+"), func(dir string) error { return fetchDependencies(dir, dependencies) })
	return filepath.Join(dir, "*"), err
}

// lockInstaller waits for the other installations of a language, also in other processes. Two Mavens must not write to
// the same local repository. Closing the file releases the lock.
func lockInstaller(cache, language string) (*os.File, error) {
	dir := filepath.Join(cache, "kcoord-clients")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	file, err := os.Create(filepath.Join(dir, language+".lock"))
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

// installOnce returns the folder LANGUAGE-LIBRARY in the user's cache, and fills it first if it is missing. The folder
// gets its name only when it is complete, so an interrupted installation leaves no broken library.
func installOnce(name string, fill func(dir string) error) (string, error) {
	language, _, _ := strings.Cut(name, "-")
	return installInto(filepath.Join("kcoord-clients", name), language, fill)
}

func installInto(name, language string, fill func(dir string) error) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, name)
	isInstalled := func() bool {
		_, err := os.Stat(dir)
		return err == nil
	}
	if isInstalled() {
		return dir, nil
	}
	lock, err := lockInstaller(cache, language)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if isInstalled() {
		return dir, nil
	}
	partial := fmt.Sprint(dir, ".partial-", os.Getpid())
	if err := os.MkdirAll(partial, 0o700); err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(partial) }()
	if err := fill(partial); err != nil {
		return "", fmt.Errorf("installing %s: %w", name, err)
	}
	return dir, os.Rename(partial, dir)
}

// runInstaller tries a command three times, because downloads can fail.
func runInstaller(program string, args ...string) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	var out []byte
	for range 3 {
		if out, err = exec.CommandContext(ctx, program, args...).CombinedOutput(); err == nil {
			return nil
		}
	}
	return fmt.Errorf("%s: %w: %s", program, err, out)
}
