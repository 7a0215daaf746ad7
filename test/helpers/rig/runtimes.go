package rig

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
)

// The releases of the programs on PATH. They are part of names in the user's cache, so that an upgrade starts afresh.
const (
	javaRelease   = "25"
	pythonRelease = "3.15"
)

// The releases for old clients that cannot run on the current ones.
const (
	oldJavaRelease   = "17"
	oldPythonRelease = "3.11"
)

// OldJava is like Java, but uses an older JVM. Kafka before 3.9.1 needs it for SASL, because Subject.getSubject throws
// since Java 23.
func OldJava(ctx context.Context, classPath string, args ...string) *exec.Cmd {
	dir, err := installRuntime("openjdk=" + oldJavaRelease)
	old := jvm{program: filepath.Join(dir, "lib", "jvm", "bin", "java"), release: oldJavaRelease}
	cmd := old.mainCommand(ctx, quickOptions, classPath, args...)
	cmd.Err = errors.Join(err, cmd.Err)
	return cmd
}

// OldPython is like Python, but uses an older interpreter.
func OldPython(packages ...string) (string, error) {
	dir, err := installRuntime("python=" + oldPythonRelease)
	if err != nil {
		return "", err
	}
	return virtualEnv(filepath.Join(dir, "bin", "python3"), oldPythonRelease, packages)
}

// installRuntime returns a folder with a package from conda-forge, given as NAME=VERSION. The first call needs micromamba.
func installRuntime(pkg string) (string, error) {
	const prefix = "prefix" // micromamba refuses a folder that exists
	dir, err := installOnce("conda-"+strings.ReplaceAll(pkg, "=", "-"), func(dir string) error {
		return runInstaller("micromamba", "create", "-q", "-y", "-p", filepath.Join(dir, prefix), "-c", "conda-forge", pkg)
	})
	return filepath.Join(dir, prefix), err
}
