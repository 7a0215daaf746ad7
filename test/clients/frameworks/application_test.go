//go:build kafka && full

package frameworks

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	partitions = 3
	logger     = "org.slf4j:slf4j-simple:2.0.20"
	// springLog selects the logger of the JDK, because Spring's errors do not appear in the log of slf4j-simple.
	springLog   = "-Dorg.apache.commons.logging.LogFactory=org.apache.commons.logging.impl.LogFactoryImpl"
	positionLog = "-Dorg.slf4j.simpleLogger.log.org.apache.kafka.clients.consumer.internals.SubscriptionState=info"
	fetchLog    = "-Dorg.slf4j.simpleLogger.log.org.apache.kafka.clients.consumer.internals.ConsumerCoordinator=debug"
)

type framework struct {
	name     string
	attempts int    // how often it tries a record before it goes on
	failure  string // its log has this text once for each failed attempt
	// A framework has either a class path or a package for Python.
	classPath func() (string, error)
	python    string
	commits   commits // only for Python
}

// commits is the last argument of testdata/copy_app.py.
type commits string

const (
	byDefault    commits = "defaults" // both libraries auto-commit every five seconds, and when they stop
	earlyCommits commits = "early-commits"
	manually     commits = "manual"
)

func (f framework) with(c commits) framework {
	f.commits = c
	return f
}

func (f framework) autoCommits() bool { return f.commits == byDefault || f.commits == earlyCommits }

func (f framework) String() string { return strings.TrimSuffix(f.name+"-"+string(f.commits), "-") }

var (
	spring = framework{name: "Spring", attempts: 10, failure: "Transaction rolled back",
		classPath: compileOnce("SpringCopy.java", logger, "org.springframework.kafka:spring-kafka:4.2.1")}
	// Micronaut Kafka is built for version 4 of the core. This is the latest one for which Maven has all parts.
	micronaut = framework{name: "Micronaut", attempts: 1, failure: "Error processing record",
		classPath: compileOnce("MicronautCopy.java", logger,
			"io.micronaut:micronaut-inject-java:4.10.15", "io.micronaut:micronaut-inject:4.10.15", "io.micronaut:micronaut-messaging:4.10.15",
			"io.micronaut:micronaut-json-core:4.10.15", "io.micronaut:micronaut-jackson-databind:4.10.15", "io.micronaut.kafka:micronaut-kafka:5.9.0")}

	aiokafka   = framework{name: "aiokafka", attempts: 1, failure: "was not copied", python: "aiokafka==0.15.0", commits: byDefault}
	librdkafka = framework{name: "librdkafka", attempts: 1, failure: "was not copied", python: rig.ConfluentKafka, commits: byDefault}

	inJava     = []framework{spring, micronaut}
	frameworks = []framework{spring, micronaut, aiokafka, librdkafka}
)

// compileOnce runs the compiler itself, because rig.Java would leave out Micronaut's annotation processors.
func compileOnce(file string, artifacts ...string) func() (classPath string, err error) {
	return sync.OnceValues(func() (string, error) {
		jars, err := rig.JavaLibraries(artifacts...)
		if err != nil {
			return "", err
		}
		dir := rig.Shared().TempDir()
		out, err := rig.Java(rig.Shared().Context(), jars, "com.sun.tools.javac.Main", "-proc:full", "-d", dir, "testdata/"+file).CombinedOutput()
		if err != nil {
			return "", fmt.Errorf("compiling %s: %w: %s", file, err, out)
		}
		return jars + string(filepath.ListSeparator) + dir, nil
	})
}

// application copies one topic to another.
type application struct {
	framework
	t       *testing.T
	group   string
	address rig.Address
	client  *kgo.Client // writes the input and reads the output, directly at the broker
	process *rig.Process

	written, copied []string
	failures        int // the failed attempts in the log after the latest feed
	mayRepeat       int // the number of copied records that a cure has gone back over
}

func groupOf(t *testing.T) string { return strings.ReplaceAll(t.Name(), "/", ".") }

func newApplication(t *testing.T, f framework, broker *rig.Broker, address rig.Address) *application {
	t.Helper()
	group := groupOf(t) + "." + f.String()
	a := &application{framework: f, t: t, group: group, address: address}
	broker.CreateTopic(a.group+"-in", partitions, 1)
	broker.CreateTopic(a.group+"-out", 1, 1)
	a.client = broker.Direct.Franz(t, kgo.ConsumeTopics(a.group+"-out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	return a
}

func (a *application) start() {
	a.t.Helper()
	a.process, a.failures = rig.Background(a.t, a.name, a.command()), 0
}

func (a *application) command() *exec.Cmd {
	a.t.Helper()
	if a.python != "" {
		python, err := rig.Python(a.python)
		rig.Check(a.t, err)
		return exec.CommandContext(a.t.Context(), python, "testdata/copy_app.py", a.name, string(a.address), a.group, string(a.commits))
	}
	classPath, err := a.classPath()
	rig.Check(a.t, err)
	return rig.Java(a.t.Context(), classPath, springLog, positionLog, fetchLog,
		"-Dgroup="+a.group, "-Dkafka.bootstrap.servers="+string(a.address), "copy."+a.name+"Copy")
}

// startAsNewGroup waits until the consumer stands at the end of the empty input, by the default of auto.offset.reset.
func (a *application) startAsNewGroup() {
	a.t.Helper()
	a.start()
	text := "Resetting offset"
	if a.python != "" {
		text = "has a position"
	}
	rig.Await(a.t, "the consumer's first positions", func() bool { return strings.Count(a.process.Log(), text) >= partitions })
}

func (a *application) stop() {
	a.t.Helper()
	rig.Check(a.t, a.process.Signal(syscall.SIGTERM))
	rig.Await(a.t, "the application to stop", func() bool { return !a.process.Runs() })
}

// write adds records to the partitions of the input in turn.
func (a *application) write(count int) {
	a.t.Helper()
	var records []*kgo.Record
	for i := range int32(count) {
		value := fmt.Sprintf("%03d", len(a.written))
		a.written = append(a.written, value)
		records = append(records, &kgo.Record{Topic: a.group + "-in", Partition: i % partitions, Value: []byte(value)})
	}
	rig.Check(a.t, a.client.ProduceSync(a.t.Context(), records...).FirstErr())
}

// output returns the committed records that have arrived so far.
func (a *application) output() []string {
	for _, record := range a.client.PollFetches(nil).Records() { //nolint:staticcheck // without a context, franz-go does not wait
		a.copied = append(a.copied, strings.Trim(string(record.Value), `"`)) // Micronaut writes JSON
	}
	return slices.Sorted(slices.Values(a.copied))
}

// feed writes more records, and waits until the application has copied them or has given up on them.
func (a *application) feed() (isCopied bool) {
	a.t.Helper()
	a.write(partitions)
	latest := a.written[len(a.written)-partitions:]
	rig.Await(a.t, "the application to copy the records, or to give up", func() bool {
		if !a.process.Runs() {
			a.t.Fatal("the application has ended")
		}
		output := slices.Compact(a.output())
		isCopied = slices.Equal(output[max(0, len(output)-partitions):], latest)
		return isCopied || a.countFailures() >= a.failures+partitions*a.attempts
	})
	a.failures = a.countFailures()
	return isCopied
}

func (a *application) countFailures() int { return strings.Count(a.process.Log(), a.failure) }

// expectRefusals writes more records, and waits until the application has gone past them.
func (a *application) expectRefusals() {
	a.t.Helper()
	if a.feed() {
		a.t.Fatalf("the commits were accepted: the output is %v", a.output())
	}
}

// expectCopy writes more records, and checks that the output lacks none. Once they are copied, no earlier record can still follow.
func (a *application) expectCopy() {
	a.t.Helper()
	isCopied := a.feed()
	output := a.output()
	distinct := slices.Compact(slices.Clone(output))
	a.t.Logf("%s: of %d records, %d are lost and %d are repeated", a.framework, len(a.written), len(a.written)-len(distinct), len(output)-len(distinct))
	if !isCopied || !slices.Equal(distinct, a.written) || len(output)-len(distinct) > a.mayRepeat {
		a.t.Fatalf("the output is %v, and the input is %v", output, a.written)
	}
}
