//go:build kafka && full

package gatewaytest

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// tool runs one of Kafka's command line tools against kcoord. Its output must not contain a broker's own address.
func (g *gateway) tool(class, args string) string {
	g.t.Helper()
	out, err := rig.Tool(g.t, class, append(strings.Fields(args), "--bootstrap-server", string(g.Address))...)
	rig.Check(g.t, err)
	for _, b := range g.brokers {
		if strings.Contains(out, strings.TrimPrefix(b.Client.Address, "127.0.0.1")) {
			g.t.Errorf("%s shows the address of %s:\n%s", class, b, out)
		}
	}
	return out
}

// produce writes records to three partitions in turn.
func (g *gateway) produce(topic string, count int32) {
	g.t.Helper()
	var records []*kgo.Record
	for i := range count {
		records = append(records, &kgo.Record{Topic: topic, Partition: i % 3, Value: fmt.Append(nil, "record ", i)})
	}
	rig.Check(g.t, g.client().ProduceSync(g.t.Context(), records...).FirstErr())
}

// TestJavaTools checks that Kafka's own tools show three brokers and kcoord's groups.
func TestJavaTools(t *testing.T) { testJavaTools(t, rig.Classic) }

func testJavaTools(t *testing.T, p rig.Protocol) {
	g := startGateway(t, "tools", 3, 3)
	g.produce("tools", 300)

	versions := g.tool(versionTool, "")
	for id, address := range g.ports {
		rig.Expect(t, versions, fmt.Sprintf(`(?m)^%s \(id: %d rack: rack%[2]d .*\) -> \(`, address, id))
	}
	rig.Expect(t, versions, `OffsetCommit\(8\): 0 to 10`)
	rig.Expect(t, g.tool(clusterTool, "list-endpoints"), `2\s+`+strings.Replace(g.ports[2], ":", `\s+`, 1)+`\s+rack2`)
	rig.Expect(t, g.tool(offsetTool, "--topic tools"), `tools:0:100`, `tools:1:100`, `tools:2:100`)

	out := g.tool(consoleTool, "--topic tools --group java --from-beginning --max-messages 300 --command-property group.protocol="+string(p))
	if n := len(regexp.MustCompile(`(?m)^record \d+$`).FindAllString(out, -1)); n != 300 {
		t.Errorf("the Java consumer read %d records", n)
	}
	rig.Expect(t, g.tool(groupTool, "--list"), `(?m)^java$`)
	rig.Expect(t, g.tool(groupTool, "--describe --group java"), `java\s+tools\s+0\s+100\s+100\s+0`)
	rig.Expect(t, g.tool(groupTool, "--reset-offsets --group java --topic tools:1 --to-offset 40 --execute"), `java\s+tools\s+1\s+40`)
	rig.Expect(t, g.tool(groupTool, "--delete-offsets --group java --topic tools:0"), `tools\s+0\s+Successful`)
	out = g.tool(groupTool, "--describe --group java")
	rig.Expect(t, out, `java\s+tools\s+1\s+40\s+100\s+60`)
	if regexp.MustCompile(`tools\s+0\s+100\s`).MatchString(out) {
		t.Errorf("the offset is still there:\n%s", out)
	}
	rig.Expect(t, g.tool(groupTool, "--delete --group java"), `[Dd]eletion of requested consumer groups \('java'\) was successful`)
	if out := g.tool(groupTool, "--list"); regexp.MustCompile(`(?m)^java$`).MatchString(out) {
		t.Errorf("the group is still there:\n%s", out)
	}
}

// TestActiveJavaGroup checks what the tools show of an active group, and what they refuse.
func TestActiveJavaGroup(t *testing.T) {
	g := startGateway(t, "work", 3, 3)
	g.produce("work", 30)
	g.startConsumer("atwork", "work", rig.Classic)
	rig.Expect(t, g.tool(groupTool, "--describe --group atwork --state"), `atwork\s+127\.0\.0\.1:\d+\s+\(\d\)\s+range\s+Stable\s+1`)
	rig.Expect(t, g.tool(groupTool, "--describe --group atwork --members --verbose"),
		`atwork\s+console-consumer-\S+\s+/127\.0\.0\.1\s+console-consumer\s+3\s+.*work:0,1,2`)
	rig.Expect(t, g.tool(groupTool, "--reset-offsets --group atwork --topic work --to-earliest --execute"),
		`Assignments can only be reset if the group 'atwork' is inactive`)
}

// startConsumer starts kafka-console-consumer, and waits until it reads.
func (g *gateway) startConsumer(group, topic string, p rig.Protocol) *rig.Process {
	consumer := rig.Background(g.t, "the consumer", rig.Java(g.t.Context(), rig.Jars(g.t, rig.KafkaVersion), consoleTool,
		"--bootstrap-server", string(g.Address), "--topic", topic, "--group", group, "--from-beginning", "--command-property", "group.protocol="+string(p)))
	rig.Await(g.t, "the consumer's first record", func() bool { return strings.Contains(consumer.Log(), "record 0") })
	return consumer
}

// TestToolsOfConsumerGroup configures a consumer group, shows it, and resets its offsets once it is empty.
func TestToolsOfConsumerGroup(t *testing.T) {
	g := startGateway(t, "modern", 3, 3)
	g.produce("modern", 30)
	rig.Expect(t, g.tool(configTool, "--alter --group modern --add-config consumer.heartbeat.interval.ms=6000"), `Completed updating config for group modern`)
	client := g.client()
	rig.Retry(t, "the group's own heartbeat interval", func() error {
		member := rawclient.Member{Group: "modern", ID: "probe", Topics: []string{"modern"}}
		resp, err := member.Request().RequestWith(t.Context(), client)
		if err != nil || resp.HeartbeatIntervalMillis != 6000 {
			return fmt.Errorf("%+v: %w", resp, err)
		}
		member.Epoch = -1
		_, err = member.Request().RequestWith(t.Context(), client)
		return err
	})
	consumer := g.startConsumer("modern", "modern", rig.Consumer)
	rig.Expect(t, g.tool(groupsTool, "--list"), `(?m)^modern\s+Consumer\s+consumer`)
	rig.Expect(t, g.tool(groupTool, "--describe --group modern --state"), `modern\s+127\.0\.0\.1:\d+\s+\(\d\)\s+uniform\s+Stable\s+1`)
	rig.Expect(t, g.tool(groupTool, "--describe --group modern --members --verbose"),
		`modern\s+\S+\s+/127\.0\.0\.1\s+console-consumer\s+3\s+\d+\s+modern:0,1,2\s+\d+\s+modern:0,1,2`)
	rig.Check(t, consumer.Signal(syscall.SIGTERM))
	rig.Await(t, "the consumer to exit", func() bool { return !consumer.Runs() })
	rig.Expect(t, g.tool(groupTool, "--reset-offsets --group modern --topic modern --to-offset 4 --execute"), `modern\s+modern\s+1\s+4`)
	rig.AwaitOffsets(t, client, "modern", 3*4)
}
