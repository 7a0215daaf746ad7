//go:build kafka

package kafkatest

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestJavaExactlyOnce(t *testing.T) {
	for _, p := range rig.Protocols {
		t.Run(string(p), func(t *testing.T) { testJavaExactlyOnce(t, rig.Jars(t, rig.KafkaVersion), p) })
	}
}

// testJavaExactlyOnce runs a Java client with sendOffsetsToTransaction through kcoord. Meanwhile requests to the broker
// arrive late, and kcoord is killed. Each record must be in the output exactly once, and Kafka's own tool must show the
// transactions.
func testJavaExactlyOnce(t *testing.T, classPath string, p rig.Protocol) {
	s := startSidecar(t)
	input, output := s.newTopic("input"), s.newTopic("output")
	feeder := s.broker.Direct.Franz(t) // its records bypass the proxy
	settings := rig.Settings{
		"app.new.clients": "true", "common.retry.backoff.ms": "20", "common.reconnect.backoff.ms": "20", "producer.transaction.timeout.ms": "20000",
		"consumer.group.id": input.Name, "consumer.group.protocol": string(p), "consumer.max.poll.records": "5",
	}
	if p == rig.Classic {
		settings["consumer.session.timeout.ms"] = "6000"
	}
	loop := rig.Background(t, "the loop", apps.App{
		Library: "java", ClassPath: classPath, Kind: apps.Copy, Bootstrap: []string{string(s.Address)},
		Name: "loop", Input: input.Name, Output: output.Name, Settings: settings,
	}.Command(t))
	produced := 0
	commits := func() int { return strings.Count(loop.Log(), "\ncommitted") }
	awaitCommits := func() {
		t.Helper()
		before := commits()
		produce(t, feeder, input.Name, produced, produced+30) // enough for six transactions
		produced += 30
		rig.Await(t, "three more transactions", func() bool { return commits() >= before+3 })
	}

	awaitCommits()
	marker, record := s.toBroker.Hold(kmsg.WriteTxnMarkers.Int16()), s.toBroker.Hold(kmsg.Produce.Int16())
	awaitCommits()
	marker.Arrive()
	record.Arrive()
	s.CrashAndRestart()
	awaitCommits()
	rig.AwaitOffsets(t, s.Franz(t), input.Name, int64(produced))
	p.AwaitGroup(t, s.Franz(t), input.Name)
	loop.Kill()
	each := int64(produced / partitions)
	rig.Check(t, output.Check(t.Context(), []int64{each, each, each}))

	transactions := func(args ...string) string {
		return outputOf(t)(rig.Tool(t, "org.apache.kafka.tools.TransactionsCommand", append([]string{"--bootstrap-server", string(s.Address)}, args...)...))
	}
	rig.Expect(t, transactions("list"), `(?m)^loop\s+1\s+\d+\s+(CompleteCommit|CompleteAbort|Empty)`)
	rig.Expect(t, transactions("describe", "--transactional-id", "loop"), `(?m)^1\s+loop\s+\d+\s+\d+\s+(CompleteCommit|CompleteAbort|Empty)\s+20000`)
	rig.Expect(t, transactions("find-hanging", "--broker-id", "1"),
		`(?m)^Topic\s+Partition\s+ProducerId\s+ProducerEpoch\s+CoordinatorEpoch\s+StartOffset\s+LastTimestamp\s+Duration\(min\)\s*\z`)
}
