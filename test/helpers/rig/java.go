package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// KafkaVersion is the release of Apache Kafka that is the reference.
const KafkaVersion = "4.4.0"

// ProductionJVM has the options of Kafka's start script. Benchmarks assign it to Broker.JVM.
var ProductionJVM = []string{
	"-server", "-Xmx1g", "-Xms1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
	"-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15", "-Djava.awt.headless=true",
	"-XX:-UseDynamicNumberOfCompilerThreads", // not one of Kafka's options; the CPU time of an ended thread could not be read
}

// quickOptions need little CPU. Java's optimizing compiler would take one of two cores.
var quickOptions = []string{"-Xmx1g", "-Xms128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"}

// quickJVM returns the default options of currentJVM.
func quickJVM() []string { return slices.Concat(useArchive(), quickOptions) }

// jvm is an installation of Java.
type jvm struct {
	program, release string
	options          []string // for each command
}

// currentJVM allows native code and sun.misc.Unsafe, which Kafka's libraries use. Otherwise Java's warnings would mix
// with the output of tools.
var currentJVM = jvm{"java", javaRelease, []string{"--enable-native-access=ALL-UNNAMED", "--sun-misc-unsafe-memory-access=allow"}}

// Jars returns a class path with the broker, the tools and the client of a Kafka version, and with more artifacts such
// as kafka-streams. The first call fetches them into the user's cache with Maven.
func Jars(t T, version string, more ...string) string {
	t.Helper()
	folder := filepath.Join("kcoord-kafka", strings.Join(append([]string{"libs-" + version}, more...), "+"))
	dir, err := installInto(folder, "java", func(dir string) error {
		return fetchJars(dir, version, append([]string{"kafka_2.13", "kafka-tools"}, more...)...)
	})
	Check(t, err)
	return filepath.Join(dir, "*")
}

const (
	mavenProject = `<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>kcoord</groupId><artifactId>jars</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>%s</dependencies>
</project>`
	mavenDependency = `<dependency><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version></dependency>`
)

func fetchJars(dir, version string, artifacts ...string) error {
	var dependencies []byte
	for _, artifact := range artifacts {
		dependencies = fmt.Appendf(dependencies, mavenDependency, "org.apache.kafka", artifact, version)
	}
	dependencies = fmt.Appendf(dependencies, mavenDependency, "org.slf4j", "slf4j-simple", "1.7.36") // matches Kafka's slf4j-api
	return fetchDependencies(dir, dependencies)
}

func fetchDependencies(dir string, dependencies []byte) error {
	project := filepath.Join(dir, "pom.xml")
	if err := os.WriteFile(project, fmt.Appendf(nil, mavenProject, dependencies), 0o600); err != nil {
		return err
	}
	return runInstaller("mvn", "-q", "-B", "-f", project, "dependency:copy-dependencies", "-DoutputDirectory="+dir)
}

// Java returns a command that runs a class or a source file. The arguments may begin with options for the JVM.
func Java(ctx context.Context, classPath string, args ...string) *exec.Cmd {
	return currentJVM.mainCommand(ctx, quickJVM(), classPath, args...)
}

// mainCommand is like command, but also accepts a source file instead of a class.
func (j jvm) mainCommand(ctx context.Context, options []string, classPath string, args ...string) *exec.Cmd {
	var err error
	main := slices.IndexFunc(args, func(arg string) bool { return !strings.HasPrefix(arg, "-") })
	if strings.HasSuffix(args[main], ".java") {
		args = slices.Clone(args)
		classPath, args[main], err = j.compile(ctx, classPath, args[main])
	}
	cmd := j.command(ctx, options, classPath, args...)
	cmd.Err = errors.Join(cmd.Err, err)
	return cmd
}

func (j jvm) command(ctx context.Context, options []string, classPath string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, j.program,
		slices.Concat([]string{"-cp", classPath, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"}, j.options, options, args)...)
	endWithParent(cmd)
	return cmd
}

// Tool runs one of Kafka's classes and returns its output. The error contains the output, too.
func Tool(t T, class string, args ...string) (string, error) {
	t.Helper()
	jars := Jars(t, KafkaVersion)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	out, err := Java(ctx, jars, append([]string{class}, args...)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s", class, strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// Expect fails the test unless the output of a tool matches all regular expressions.
func Expect(t testing.TB, output string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(output) {
			t.Errorf("%s is not in:\n%s", pattern, output)
		}
	}
}

// WriteProperties writes settings to a temporary file in Java's format, and returns its path.
func WriteProperties(t T, settings Settings) string {
	t.Helper()
	escape := strings.NewReplacer(`\`, `\\`, "\n", `\n`)
	var text []byte
	for name, value := range settings {
		text = fmt.Appendf(text, "%s=%s\n", name, escape.Replace(value))
	}
	file := filepath.Join(t.TempDir(), "settings.properties")
	Check(t, os.WriteFile(file, text, 0o600))
	return file
}
