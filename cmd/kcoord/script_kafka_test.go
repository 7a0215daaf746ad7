//go:build kafka && full

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestExamplesWithKafka runs the sidecar's page and the Compose file against Apache Kafka. Its scripts have these commands:
//
//	kafka                             start or restart a broker with server.properties, after expanding its variables
//	docs-properties FILE [OLD NEW]…   append the page's properties block to server.properties
//	compose-settings FILE [OLD NEW]…  read the JSON of "docker-compose config". Write the broker's settings into
//	                                  server.properties, and set all other variables of the services
func TestExamplesWithKafka(t *testing.T) {
	docs, err := filepath.Abs("../../docs")
	rig.Check(t, err)
	jars := rig.Jars(t, rig.KafkaVersion)
	testscript.Run(t, testscript.Params{
		Dir: "testdata/kafka",
		Setup: func(env *testscript.Env) error {
			env.Setenv("DOCS", docs)
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"kafka":            func(ts *testscript.TestScript, _ bool, _ []string) { restartKafka(t, ts, jars) },
			"compose-settings": applyComposeSettings,
			"docs-example":     buildExample,
			"docs-properties":  appendDocumentedProperties,
			"docs-settings":    saveDocumentedSettings,
			"eventually":       eventually,
			"free-address":     setFreeAddresses,
		},
	})
}

// kafkaKey is the key of a script's broker in running.
type kafkaKey struct{ ts *testscript.TestScript }

func restartKafka(t *testing.T, ts *testscript.TestScript, jars string) {
	file := ts.MkAbs("server.properties")
	ts.Check(os.WriteFile(file, []byte(os.Expand(ts.ReadFile(file), ts.Getenv)), 0o600))
	if v, ok := running.Load(kafkaKey{ts}); ok {
		old := v.(*rig.Process)
		ts.Check(old.Signal(syscall.SIGTERM))
		rig.Await(t, "the broker to stop", func() bool { return !old.Runs() })
	} else {
		_, err := rig.Tool(t, "kafka.tools.StorageTool", "format", "-t", ts.Getenv("CLUSTER_ID"), "-c", file)
		ts.Check(err)
	}
	broker := rig.Background(t, "the broker of "+ts.Name(), rig.Java(t.Context(), jars,
		"-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info", "kafka.Kafka", file))
	ts.Defer(broker.Kill)
	running.Store(kafkaKey{ts}, broker)
	rig.Await(t, "the broker to start", func() bool {
		if !broker.Runs() {
			ts.Fatalf("the broker exited during the start")
		}
		return strings.Contains(broker.Log(), "Kafka Server started")
	})
}

func appendDocumentedProperties(ts *testscript.TestScript, _ bool, args []string) {
	block := findInPage(ts, args[0], "(?s)```properties\n(.*?)```")[1]
	properties := ts.ReadFile("server.properties") + strings.NewReplacer(args[1:]...).Replace(block)
	ts.Check(os.WriteFile(ts.MkAbs("server.properties"), []byte(properties), 0o600))
}

func applyComposeSettings(ts *testscript.TestScript, _ bool, args []string) {
	var project struct {
		Services map[string]struct{ Environment map[string]string }
	}
	text := strings.NewReplacer(args[1:]...).Replace(ts.ReadFile(args[0]))
	ts.Check(json.Unmarshal([]byte(text), &project))
	var properties []byte
	for _, service := range project.Services {
		for name, value := range service.Environment {
			if key, ok := strings.CutPrefix(name, "KAFKA_"); ok { // as in Kafka's image
				properties = fmt.Appendf(properties, "%s=%s\n", strings.ToLower(strings.ReplaceAll(key, "_", ".")), value)
			} else {
				ts.Setenv(name, value)
			}
		}
	}
	ts.Check(os.WriteFile(ts.MkAbs("server.properties"), properties, 0o600))
}
