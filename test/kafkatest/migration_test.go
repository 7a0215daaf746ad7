//go:build kafka

package kafkatest

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/freeport"
	"github.com/kcoord/kcoord/test/rig"
)

const (
	groupTool    = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"
	verification = "transaction.partition.verification.enable"
)

// TestMigration follows docs/sidecar.md: from a plain Kafka to Kafka with kcoord, and back. A consumer group reads
// records between the steps. After each change of coordinator it must continue from its committed offsets, and so read
// every record exactly once.
func TestMigration(t *testing.T) {
	b := rig.NewBrokers(t, 1, quickSettings)[0]
	b.Settings["inter.broker.listener.name"] = b.Client.Name // as with a single listener
	upstream, front := b.Client.Address, freeport.Address()
	restart := func(advertised, verifies string) {
		if b.Runs() {
			b.Stop()
		}
		b.Client.Advertised, b.Settings[verification] = advertised, verifies
		b.Start()
	}
	kcoord := rig.NewNode(t, rig.Settings{"listen": front, "upstream": upstream})
	must := outputOf(t)
	check := func(flags ...string) string {
		out := must(rig.Run(t, append([]string{"check", "--upstream", upstream, "--listen", front}, flags...)...))
		return strings.ReplaceAll(out, "\n      ", " ") // join wrapped lines
	}
	const copied, planned = `Copied \d+ offsets? of 1 group.`, `Nothing was changed. To copy \d+ offsets? of 1 group, add --yes.`

	// Start with a plain Kafka and a group that reads from it. Clients keep this address in all steps.
	restart(upstream, "true")
	a := &application{t: t, bootstrap: rig.Address(upstream)}
	b.CreateTopic("records", partitions, 1)
	a.process(10)

	// 1. Check the setup.
	rig.Expect(t, check("--data", kcoord.Data()),
		`(?m)^WARN  The broker does not advertise kcoord's address \(broker 1 at `+upstream+`\)`,
		`(?m)^WARN  `+verification+` is true`,
		`(?m)^OK    kcoord's account may read all topics, write transaction markers and get producer ids`,
		`(?m)^OK    None of the broker's groups \(1\) has members`)

	// 2. Start kcoord next to the broker. No client uses it yet.
	kcoord.Flags = []string{"--properties", b.PropertiesFile()}
	kcoord.Start()
	a.process(5)

	// 3. Copy the offsets for the first time: first the plan, then the copy.
	rig.Expect(t, must(kcoord.Admin("offsets", "import", "--from", upstream)), planned)
	rig.Expect(t, must(kcoord.Admin("offsets", "import", "--from", upstream, "--yes")), copied)
	a.process(5) // still with the broker's coordinator

	// 4 and 5. Copy the remaining offsets, and let the broker advertise kcoord's address.
	rig.Expect(t, must(kcoord.Admin("offsets", "import", "--from", upstream, "--yes")), copied)
	restart(front, "false")
	rig.Expect(t, must(kcoord.Admin("offsets", "import", "--from", upstream, "--yes")), `There is nothing to copy.`)
	rig.Expect(t, check(), `OK    Broker 1 advertises kcoord's address`, `OK    `+verification+` is false`)

	// 6. The consumers continue.
	a.process(7)
	rig.Expect(t, must(kcoord.Admin("groups", "describe", "reading")), `(?m)^reading: Empty`)
	rig.Expect(t, must(rig.Tool(t, groupTool, "--bootstrap-server", front, "--describe", "--group", "reading")), `reading +records +0 `)
	rig.Expect(t, must(rig.Tool(t, groupTool, "--bootstrap-server", upstream, "--list")), `reading`)
	var listed struct{ Offsets []struct{ Offset int } }
	rig.Check(t, json.Unmarshal([]byte(must(kcoord.Admin("offsets", "list", "reading", "-o", "json"))), &listed))
	sum := 0
	for _, p := range listed.Offsets {
		sum += p.Offset
	}
	if sum != a.processed {
		t.Errorf("the committed offsets in kcoord add up to %d, not %d", sum, a.processed)
	}

	// Go back: return the offsets, let the broker advertise its own address, and stop kcoord.
	rig.Expect(t, must(kcoord.Admin("offsets", "export", "--to", upstream)), planned)
	rig.Expect(t, must(kcoord.Admin("offsets", "export", "--to", upstream, "--yes")), copied)
	restart(upstream, "true")
	kcoord.Stop()
	a.process(3)
}

// application produces to the topic "records", and consumes it with the group "reading".
type application struct {
	t         *testing.T
	bootstrap rig.Address
	processed int
}

// process produces some records. Then a new consumer joins the group, reads exactly these, commits and leaves.
func (a *application) process(count int) {
	a.t.Helper()
	client := a.bootstrap.Franz(a.t, kgo.ConsumerGroup("reading"), kgo.ConsumeTopics("records"), kgo.DisableAutoCommit())
	defer client.Close()
	produce(a.t, client, "records", a.processed, a.processed+count)
	consume(a.t, client, a.processed, a.processed+count)
	rig.Check(a.t, client.CommitUncommittedOffsets(a.t.Context()))
	rig.Check(a.t, client.LeaveGroupContext(a.t.Context()))
	a.processed += count
}
