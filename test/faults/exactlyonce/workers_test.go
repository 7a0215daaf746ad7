//go:build kafka && full

package exactlyonce

import (
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// clients returns the command of a worker, by the name of its client library.
var clients = map[string]func(*worker) *exec.Cmd{
	"java4": func(w *worker) *exec.Cmd { return w.javaCommand(rig.Jars(w.t, rig.KafkaVersion)) },
	"java3": func(w *worker) *exec.Cmd {
		classPath, err := rig.JavaClient("3.9.1")
		rig.Check(w.t, err)
		return w.javaCommand(classPath)
	},
	"franz": func(w *worker) *exec.Cmd {
		self, err := os.Executable()
		rig.Check(w.t, err)
		return exec.Command(self, workerCommand, strings.Join(w.bootstrap, ","), w.id, w.seed, w.sideTopic, string(w.protocol))
	},
	"librdkafka": func(w *worker) *exec.Cmd {
		a := w.app("librdkafka", rig.Settings{
			"common.log_level": "0", "consumer.auto.offset.reset": "error",
			"producer.linger.ms": "0", "producer.socket.timeout.ms": "7000", "producer.message.timeout.ms": "8000",
		})
		if w.protocol == rig.Classic {
			a.Settings["consumer.partition.assignment.strategy"] = "range"
		}
		return a.Command(w.t)
	},
}

func (w *worker) javaCommand(classPath string) *exec.Cmd {
	a := w.app("java", rig.Settings{
		"common.reconnect.backoff.max.ms": "500", "producer.linger.ms": "2", "producer.request.timeout.ms": "3000",
		"producer.delivery.timeout.ms": "6000", "producer.max.block.ms": "12000", "consumer.max.poll.records": "25",
		"consumer.request.timeout.ms": "7000", "consumer.default.api.timeout.ms": "12000", "consumer.metadata.max.age.ms": "5000",
	})
	a.ClassPath = classPath
	return a.Command(w.t)
}

// app adds the settings that Java and librdkafka share to those of one library.
func (w *worker) app(library string, settings rig.Settings) apps.App {
	maps.Copy(settings, rig.Settings{
		"app.new.clients": "true", "app.seed": w.seed, "app.side.topic": w.sideTopic,
		"consumer.group.id": workerGroup, "consumer.group.protocol": string(w.protocol), "producer.transaction.timeout.ms": "8000",
	})
	if w.protocol == rig.Classic {
		settings["consumer.session.timeout.ms"], settings["consumer.heartbeat.interval.ms"] = "6000", "500"
	}
	return apps.App{Library: library, Kind: apps.Copy, Bootstrap: w.bootstrap, Name: w.id, Input: inputTopic, Output: outputTopic, Settings: settings}
}

// worker is an exactly-once application, across its restarts.
type worker struct {
	*rig.Process // of the latest start

	t          *testing.T
	client, id string
	bootstrap  []string
	protocol   rig.Protocol
	seed       string
	sideTopic  string // may be empty
	earlier    string // the logs before the latest start
}

func (w *worker) String() string { return "worker " + w.id }

func (w *worker) start() {
	if w.Process != nil {
		w.earlier += w.Log() + "\n"
	}
	w.Process = rig.Background(w.t, w.String(), clients[w.client](w))
}

func (w *worker) commits() int { return w.count("\ncommitted") }

// resets returns how often librdkafka has lost a position.
func (w *worker) resets() int { return w.count("_AUTO_OFFSET_RESET") }

func (w *worker) count(text string) int { return strings.Count("\n"+w.earlier+w.Log(), text) }
