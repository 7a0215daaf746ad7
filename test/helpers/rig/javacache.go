package rig

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// compile compiles a source file into the user's cache, because that takes longer than most programs run. It returns the
// extended class path and the name of the class.
func (j jvm) compile(ctx context.Context, classPath, file string) (extended, class string, err error) {
	source, err := os.ReadFile(file)
	if err != nil {
		return "", "", err
	}
	class = strings.TrimSuffix(filepath.Base(file), ".java")
	name := fmt.Sprintf("javac-%s-%s-%.8x", j.release, class, sha256.Sum256(append(source, classPath...)))
	dir, err := installOnce(name, func(dir string) error {
		out, err := Java(ctx, classPath, "com.sun.tools.javac.Main", "-proc:none", "--release", j.release, "-d", dir, file).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	return classPath + string(filepath.ListSeparator) + dir, class, err
}

// archiveFile is the place of a broker's parsed classes in the user's cache. With them, brokers and tools start sooner.
const archiveFile = "kcoord-kafka/archive-" + KafkaVersion + "-java-" + javaRelease + "/classes.jsa"

// createArchive runs a broker that writes archiveFile, unless it exists.
func createArchive(t T) {
	t.Helper()
	_, err := installInto(filepath.Dir(archiveFile), "archive", func(dir string) error {
		b := newBrokers(t, 1, nil)[0]
		b.JVM = append(b.JVM, "-XX:ArchiveClassesAtExit="+filepath.Join(dir, filepath.Base(archiveFile)))
		b.Start()
		b.Stop()
		return nil
	})
	Check(t, err)
}

// useArchive returns the options of a JVM for archiveFile, if it exists. A JVM of another version or with other jars
// ignores the file.
func useArchive() []string {
	cache, _ := os.UserCacheDir() // without one, the file is not found
	file := filepath.Join(cache, archiveFile)
	if _, err := os.Stat(file); err != nil {
		return nil
	}
	return []string{"-XX:SharedArchiveFile=" + file, "-Xlog:cds*=off"}
}
