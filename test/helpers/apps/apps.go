// Package apps has one application for each client library. It is a plain consumer or an exactly-once loop, and runs in
// a process of its own. The test's package must be directly below the folder test. [Steps] describes a third kind, with other rules.
//
// The applications keep their library's default timeouts and retries. They handle errors as its documentation says, and no
// better: none creates a new client or limits the time of a call, unless its Settings say so. Such workarounds would
// hide the faults that test/faults/survival looks for. That package lists the exceptions.
//
// # Output
//
// An application prints "read PARTITION OFFSET" for each record, and "committed" after each commit. A commit for only one
// partition prints "committed PARTITION". A line that begins with "error:" reports an error. Java prints "timeout:"
// before it repeats a call. The copies have the values that txnworker.Topic.Check expects.
//
// After SIGTERM, the plain consumers of librdkafka, franz-go, sarama, aiokafka and kafkajs leave their group, and exit with 0.
//
// # Settings
//
// franz-go's exactly-once loop takes only producer.transactional.id. Java and librdkafka take all settings. Those with the prefix
// "consumer.", "producer." or "common." go to the library, without the prefix. The others change the exactly-once loop:
//
//	app.new.clients   If it is "true", the loop creates new clients instead of exiting. It also gives up calls that keep timing out.
//	                  Java's loop also creates them after a failed commit or an InvalidProducerEpochException
//	app.always.abort  If it is "true", Java's loop tries to abort, instead of exiting, after a
//	                  ProducerFencedException, an OutOfOrderSequenceException or an AuthorizationException
//	app.own.position  If it is "true", the loop goes back to its batch after an abort, and not to the committed offsets. So it
//	                  writes duplicates if the transaction was committed after all. It must be the group's only member
//	app.no.retries    If it is "true", librdkafka's loop gives each call 60 s and one attempt
//	app.seed          The loop aborts random transactions, and often leaves its group. It prints no "read". It needs app.new.clients
//	app.side.topic    With a seed, some of Java's transactions also write to this topic
package apps

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// Copy is the kind of an exactly-once loop. The kind of a plain consumer is its protocol: "classic" or "consumer".
const Copy = "copy"

// App describes an application.
type App struct {
	// Library is java, librdkafka, aiokafka, kafka-python, kafkajs, franz-go, sarama or kafka-go. kafka-go has only the kind Copy.
	// There is also librdkafka-1.9, which has only the kinds "classic" and Steps, and no login.
	Library, Kind string
	Bootstrap     []string
	Name          string // its client id, group and transactional id
	User          string // optional; it logs in with PLAIN, and the password is the user's name
	Input, Output string // topics
	Settings      rig.Settings
	ClassPath     string // of Java's client; empty for rig.KafkaVersion
}

func source(t rig.T, name string) string {
	return rig.InRepository(t, "test/helpers/apps/testdata/"+name)
}

// Command installs the library if it is missing, and returns the application's command. A library for Go needs Main.
func (a App) Command(t rig.T) *exec.Cmd {
	args := []string{a.Kind, strings.Join(a.Bootstrap, ","), a.Name, a.User, a.Input, a.Output}
	for name, value := range a.Settings {
		args = append(args, name+"="+value)
	}
	switch {
	case inGo[a.Library] != nil:
		self, err := os.Executable()
		rig.Check(t, err)
		return exec.Command(self, append([]string{a.Library}, args...)...)
	case a.Kind == Steps:
		return a.stepsCommand(t, args)
	case a.Library == "librdkafka-1.9":
		return withoutBinding(t, oldLibrdkafka, a.Library+"_app.py", args)
	case a.Library == "java":
		if a.ClassPath == "" {
			a.ClassPath = rig.Jars(t, rig.KafkaVersion)
		}
		return rig.Java(context.Background(), a.ClassPath, append([]string{source(t, "App.java")}, args...)...)
	}
	return Script(t, a.Library, source(t, a.Library+"_app"), args...)
}

func (a App) stepsCommand(t rig.T, args []string) *exec.Cmd {
	switch a.Library {
	case "librdkafka-1.9":
		return withoutBinding(t, oldLibrdkafka, "librdkafka_steps.py", args)
	case "librdkafka":
		_, version, _ := strings.Cut(rig.ConfluentKafka, "==")
		return withoutBinding(t, version, "librdkafka_steps.py", args)
	case "java":
		if a.ClassPath == "" {
			a.ClassPath = rig.Jars(t, rig.KafkaVersion)
		}
		return rig.Java(context.Background(), a.ClassPath, append([]string{source(t, "Steps.java")}, args...)...)
	case "kafka-streams":
		classPath, err := rig.JavaClient(rig.KafkaVersion, a.Library)
		rig.Check(t, err)
		return rig.Java(context.Background(), classPath, append([]string{"-Djava.io.tmpdir=" + t.TempDir(), source(t, "StreamsSteps.java")}, args...)...)
	}
	return Script(t, a.Library, source(t, a.Library+"_steps"), args...)
}

const oldLibrdkafka = "1.9.2"

// withoutBinding returns the command of a script that calls a release of librdkafka itself.
func withoutBinding(t rig.T, version, script string, args []string) *exec.Cmd {
	file, err := rig.Librdkafka(version)
	rig.Check(t, err)
	return exec.Command("env", append([]string{"LIBRDKAFKA=" + file, "python3", "-u", source(t, script)}, args...)...)
}

var pythonPackages = map[string]string{"librdkafka": rig.ConfluentKafka, "aiokafka": "aiokafka==0.15.0", "kafka-python": "kafka-python==3.0.13"}

// Script installs a library for Python or Node if it is missing, and returns the command of a script that uses it.
// The script's path has no extension.
func Script(t rig.T, library, path string, args ...string) *exec.Cmd {
	if library == "kafkajs" {
		modules, err := rig.NodeModules("kafkajs@2.2.4")
		rig.Check(t, err)
		return exec.Command("env", append([]string{"NODE_PATH=" + modules, "node", path + ".js"}, args...)...)
	}
	python, err := rig.Python(pythonPackages[library])
	rig.Check(t, err)
	return exec.Command(python, append([]string{"-u", path + ".py"}, args...)...)
}

// inGo has the applications of the libraries for Go. They return when the context ends, or after a fatal error.
var inGo = map[string]func(context.Context, App) error{"franz-go": runFranz, "sarama": runSarama, "kafka-go": runKafkaGo}

// Main is like rig.Main, but makes the test binary an application if the first argument names a library for Go.
func Main(m *testing.M) {
	a := os.Args
	if len(a) < 8 || inGo[a[1]] == nil {
		rig.Main(m)
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	app := App{Kind: a[2], Bootstrap: strings.Split(a[3], ","), Name: a[4], User: a[5], Input: a[6], Output: a[7], Settings: rig.Settings{}}
	for _, setting := range a[8:] {
		name, value, _ := strings.Cut(setting, "=")
		app.Settings[name] = value
	}
	err := inGo[a[1]](ctx, app)
	if ctx.Err() == nil {
		fmt.Println("fatal:", err)
		os.Exit(1)
	}
}

// copyOf returns the value that txnworker.Topic.Check expects for a record of the input.
func copyOf(partition int32, offset int64) []byte {
	return fmt.Appendf(nil, "%d:%d:", partition, offset)
}
