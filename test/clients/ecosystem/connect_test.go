//go:build kafka && full

package ecosystem

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestConnect copies a file to a topic and on to another file, with two workers in distributed mode. First kcoord is
// killed, and then one worker. The other one takes over its tasks. The topic must have each line once.
func TestConnect(t *testing.T) {
	const perStep = 500
	c := startCluster(t, "")
	c.broker.CreateTopic("lines", 1, 1)
	_, rest := startWorker(t, c, nil)
	second, _ := startWorker(t, c, nil)
	c.awaitGroup("workers", "connect", 2)

	input, output := filepath.Join(t.TempDir(), "input"), filepath.Join(t.TempDir(), "output")
	file, err := os.Create(input)
	rig.Check(t, err)
	defer file.Close()
	rig.PutConnector(t, rest, "source", rig.Settings{
		"connector.class": "FileStreamSource", "file": input, "topic": "lines",
	})
	rig.PutConnector(t, rest, "sink", rig.Settings{
		"connector.class": "FileStreamSink", "file": output, "topics": "lines", "consumer.override.isolation.level": "read_committed",
	})

	topic, total := c.newReader("lines"), 0
	for _, fault := range []func(){func() {}, c.kcoord.CrashAndRestart, second.Kill} {
		fault()
		_, err := fmt.Fprintln(file, strings.Join(numbers(total, total+perStep), "\n"))
		rig.Check(t, err)
		total += perStep
		expectValues(t, "the topic", topic.await(total), numbers(0, total))
		expectValues(t, "the sink's file", awaitLines(t, output, total), numbers(0, total))
	}
	c.awaitGroup("workers", "connect", 1)
	c.awaitGroup("connect-sink", "consumer", 1)
	rig.Retry(t, "the sink's offset", func() error {
		offset, err := c.kcoord.Offset("connect-sink", "lines")
		if last := topic.records[total-1].Offset; err == nil && offset <= last {
			return fmt.Errorf("it is %d, and the last record has %d", offset, last)
		}
		return err
	})
	expectValues(t, "the topic", topic.await(total), numbers(0, total))
	c.expectInKcoord("workers", "workers-source-0")
}

// startWorker starts a worker, and returns it with the URL of its REST API.
func startWorker(t *testing.T, c *cluster, more rig.Settings) (*rig.Process, string) {
	t.Helper()
	rest := "http://" + freeport.Address()
	settings := rig.WorkerSettings(c.address, "workers", rest)
	settings["exactly.once.source.support"] = "enabled"
	settings["consumer.session.timeout.ms"] = "10000" // the group notices a killed worker sooner
	maps.Copy(settings, more)
	properties := rig.WriteProperties(t, settings)
	return rig.Background(t, "the worker at "+rest,
		rig.Java(t.Context(), connectJars(t), "org.apache.kafka.connect.cli.ConnectDistributed", properties)), rest
}

// awaitLines waits until a file has a number of different lines, and returns them in the order of their first
// appearance. A sink may write a line again after a rebalance.
func awaitLines(t *testing.T, file string, count int) (lines []string) {
	t.Helper()
	rig.Retry(t, "the sink's file", func() error {
		text, err := os.ReadFile(file)
		lines = nil
		for line := range strings.Lines(string(text)) {
			if line, isComplete := strings.CutSuffix(line, "\n"); isComplete && !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
		if err == nil && len(lines) < count {
			return fmt.Errorf("it has %d of %d lines", len(lines), count)
		}
		return err
	})
	return lines
}
