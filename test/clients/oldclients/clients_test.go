//go:build kafka

package oldclients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// client is a library that speaks the protocol of an old Kafka.
type client struct {
	name    string
	install func(t *testing.T) *exec.Cmd // returns the program, without its arguments
	args    []string                     // the library's own arguments
}

// refusedByKafka lists clients that do not work with Kafka 4 alone.
var refusedByKafka = []client{
	java("0.9.0.1", "lz4"), java("0.10.2.2", "gzip"), sarama,
	kafkaPython("0.8.2"), kafkaPython("0.9"), kafkaPython("0.10"),
	{"pykafka", python("with_pykafka.py", "pykafka==2.8.0"), nil}, // it always uses this name as its client id
	{"librdkafka", python("with_librdkafka.py", "confluent-kafka==2.0.2"), nil},
	kafkaNode,
}

func java(version, codec string) client {
	return client{"java-" + version, func(t *testing.T) *exec.Cmd {
		jars, err := rig.JavaClient(version)
		rig.Check(t, err)
		return rig.OldJava(t.Context(), jars, "-Djava.security.auth.login.config=testdata/jaas.conf", "testdata/WithJava.java")
	}, []string{codec}}
}

func kafkaPython(protocol string) client {
	return client{"kafka-python-" + protocol, python("with_kafka_python.py", "kafka-python==1.4.7", "python-snappy==0.7.3"), []string{protocol}}
}

func python(program string, packages ...string) func(*testing.T) *exec.Cmd {
	return func(t *testing.T) *exec.Cmd {
		interpreter, err := rig.OldPython(packages...)
		rig.Check(t, err)
		return exec.Command(interpreter, "-B", filepath.Join("testdata", program))
	}
}

var sarama = client{name: "sarama", install: func(t *testing.T) *exec.Cmd {
	program := filepath.Join(t.TempDir(), "sarama")
	rig.Output(t, exec.Command("go", "build", "-C", "testdata/sarama", "-buildvcs=false", "-o", program))
	return exec.Command(program)
}}

var kafkaNode = client{name: "kafka-node", install: func(t *testing.T) *exec.Cmd {
	modules, err := rig.NodeModules("kafka-node@5.0.0")
	rig.Check(t, err)
	cmd := exec.Command("node", "testdata/with_kafka_node.js")
	cmd.Env = append(os.Environ(), "NODE_PATH="+modules)
	return cmd
}}

var (
	brokerSettings = rig.Settings{"num.partitions": "4"}
	kcoordSettings = rig.Settings{"group.initial.rebalance.delay.ms": "0"}
)

func TestSidecar(t *testing.T) {
	s := rig.StartSite(rig.Sidecars, rig.NewBrokers(t, 1, brokerSettings), kcoordSettings)
	runAll(t, s.Broker(), s.Node())
	t.Run("batch in slices", func(t *testing.T) { readInSlices(t, s.Broker().For(t), s.Node()) })
}

// runAll runs the clients that Kafka refuses, and checks that kcoord reports their old requests.
func runAll(t *testing.T, b *rig.Broker, n *rig.Node) {
	n.AwaitReady()
	for _, c := range refusedByKafka {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(t, b, n, "")
			if list := ask(t, n, "clients", "list", "--old"); !slices.Contains(strings.Fields(list), c.name) {
				t.Errorf("kcoord does not list the client as old:\n%s", list)
			}
		})
	}
}

var readLine = regexp.MustCompile(`(?m)^read (.*)$`)

// run runs the client's program. Its members must receive each record once, and must not join at the broker.
func (c client) run(t *testing.T, b *rig.Broker, n *rig.Node, user string) {
	cmd := c.install(t)
	cmd.Args = slices.Concat(cmd.Args, []string{string(n.Address), c.name, user}, c.args)
	p := rig.Background(t, c.name, cmd)
	rig.Await(t, "the end of the program", func() bool { return !p.Runs() })
	if !cmd.ProcessState.Success() {
		t.Fatal(cmd.ProcessState)
	}

	const records = 300
	lines, times := readLine.FindAllStringSubmatch(p.Log(), -1), map[string]int{}
	for _, line := range lines {
		times[line[1]]++
	}
	for i := range records {
		if got := times[fmt.Sprintf("k%d %[1]d", i)]; got != 1 {
			t.Fatalf("record %d was read %d times", i, got)
		}
	}
	if len(lines) != records {
		t.Errorf("%d records were read, want %d", len(lines), records)
	}

	if list := ask(t, n, "groups", "list"); !slices.Contains(strings.Fields(list), c.name) {
		t.Errorf("kcoord does not list the group:\n%s", list)
	}
	resp, err := rig.Ask[*kmsg.ListGroupsResponse](b.Direct, &kmsg.ListGroupsRequest{})
	rig.Check(t, err)
	hadMembers := func(g kmsg.ListGroupsResponseGroup) bool { return g.ProtocolType != "" } // the mirror's copies have no type
	if resp.ErrorCode != 0 || slices.ContainsFunc(resp.Groups, hadMembers) {
		t.Errorf("the broker lists the groups %v, with the error %v", resp.Groups, kerr.ErrorForCode(resp.ErrorCode))
	}
}

// ask repeats an admin command until it succeeds, because it can time out on a busy machine.
func ask(t *testing.T, n *rig.Node, args ...string) (out string) {
	t.Helper()
	rig.Retry(t, "an admin command", func() (err error) {
		out, err = n.Admin(args...)
		return err
	})
	return out
}
