//go:build kafka

package kafkatest

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const groupTool = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"

// TestMigration follows docs/coordinator/sidecar.md and docs/coordinator/adoption.md: from a plain Kafka to Kafka with kcoord, and back. The
// consumer of the group "live" runs all the time, and its group is moved. The consumers of the group "reading" stop
// between the steps, and its offsets are exported. Both must read every record exactly once.
func TestMigration(t *testing.T) {
	b := rig.NewBrokers(t, 1, quickSettings)[0]
	b.Settings["inter.broker.listener.name"] = b.Client.Name // as with a single listener
	b.Settings[rig.Verification] = "true"
	upstream, front := b.Client.Address, freeport.Address()
	restart := func(advertised string) {
		if b.Runs() {
			b.Stop()
		}
		b.Client.Advertised = advertised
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
	restart(upstream)
	a := &application{t: t, bootstrap: rig.Address(upstream)}
	b.CreateTopic("records", partitions, 1)
	b.CreateTopic("live", partitions, 1)
	a.process(10)
	live := startRunningConsumer(t, a.bootstrap)
	defer live.client.Close() // while the broker runs, because the client would retry its LeaveGroup
	live.process(6)
	move := func(verb, pattern string) (out string) {
		rig.Retry(t, verb, func() (err error) { // a take is refused until the member's heartbeats pass through kcoord
			out, err = kcoord.Admin("groups", verb, pattern, "--yes")
			return err
		})
		return out
	}

	// 1. Check the setup.
	rig.Expect(t, check("--data", kcoord.Data()),
		`(?m)^WARN  The broker does not advertise kcoord's address \(broker 1 at `+upstream+`\)`,
		`(?m)^OK    kcoord's account may read all topics, write transaction markers and get producer ids`,
		`(?m)^OK    The broker's groups \(2\) stay there until you move them`)

	// 2. Start kcoord next to the broker. No client uses it yet.
	kcoord.Flags = []string{"--properties", b.PropertiesFile()}
	kcoord.Start()
	a.process(5)

	// 3. Let the broker advertise kcoord's address.
	restart(front)
	rig.Expect(t, move("take", "reading"), `Moved 1 group to kcoord.`)
	rig.Expect(t, check(), `OK    Broker 1 advertises kcoord's address`, `OK    The brokers' verification of transactions is on, and reaches kcoord`)
	live.process(6)
	rig.Expect(t, must(kcoord.Admin("groups", "list")), `(?m)^live +Stable +1 +0 +classic +broker\b`, `(?m)^reading +Empty .* kcoord`)

	// 4. Move the running group.
	rig.Expect(t, move("take", "live"), `Moved 1 group to kcoord.`)
	live.process(6)
	rig.Expect(t, must(kcoord.Admin("groups", "list")), `(?m)^live +Stable +1 +0 +classic +kcoord\b`)

	// Move out: leave new names to the broker. Without the mirror, the export below has something to copy.
	kcoord.Stop()
	kcoord.Settings["broker.groups"], kcoord.Settings["broker.transactional.ids"], kcoord.Settings["offsets.mirror.enable"] = ".*", ".*", "false"
	kcoord.Start()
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

	// An export refuses a group with a consumer. It removes the member that an interrupted mirror has left behind.
	heartbeat(t, rig.Address(upstream), cluster.MirrorMember, cluster.JoinEpoch)
	heartbeat(t, rig.Address(upstream), "consumer", cluster.JoinEpoch)
	rig.Expect(t, must(kcoord.Admin("offsets", "export", "--to", upstream, "--group", "reading")), `group "reading" is in use`)
	refusal, _ := kcoord.Admin("offsets", "export", "--to", upstream, "--group", "reading", "--yes")
	rig.Expect(t, refusal, `refused the offsets of group "reading"`)
	described, err := rig.Ask[*kmsg.ConsumerGroupDescribeResponse](rig.Address(upstream), &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"reading"}})
	rig.Check(t, err)
	if members := described.Groups[0].Members; len(members) != 2 {
		t.Errorf("the refused export has changed the members of the broker's group: %v", members)
	}
	heartbeat(t, rig.Address(upstream), "consumer", cluster.LeaveEpoch)

	// Return the offsets and the groups, let the broker advertise its own address, and stop kcoord.
	plan := must(kcoord.Admin("offsets", "export", "--to", upstream, "--group", "reading"))
	rig.Expect(t, plan, planned)
	if strings.Contains(plan, "in use") {
		t.Errorf("the plan takes the mirror's member for a consumer:\n%s", plan)
	}
	rig.Expect(t, must(kcoord.Admin("offsets", "export", "--to", upstream, "--group", "reading", "--yes")), copied)
	live.process(6)
	rig.Expect(t, move("give-back", ".*"), `Moved \d groups? to the broker.`)
	rig.Expect(t, must(kcoord.Admin("groups", "list", "--owner", "kcoord")), `^no groups`)
	live.process(6)
	restart(upstream)
	kcoord.Stop()
	a.process(3)
	live.process(3)
}

// heartbeat lets a member join or leave the broker's group "reading".
func heartbeat(t *testing.T, broker rig.Address, member string, epoch int32) {
	req := cluster.MirrorHeartbeat("reading", epoch)
	req.Version, req.MemberID = 1, member
	resp, err := rig.Ask[*kmsg.ConsumerGroupHeartbeatResponse](broker, req)
	rig.Check(t, err)
	rig.Check(t, kerr.ErrorForCode(resp.ErrorCode))
}

// runningConsumer is a member of the group "live" that is never restarted.
type runningConsumer struct {
	t         *testing.T
	client    *kgo.Client
	processed int
}

func startRunningConsumer(t *testing.T, bootstrap rig.Address) *runningConsumer {
	client := bootstrap.Franz(t, append(rig.FranzRetries(), kgo.ConsumerGroup("live"), kgo.ConsumeTopics("live"), kgo.DisableAutoCommit(),
		kgo.HeartbeatInterval(200*time.Millisecond), kgo.MetadataMinAge(100*time.Millisecond), kgo.FetchMaxWait(200*time.Millisecond))...)
	return &runningConsumer{t: t, client: client}
}

// process produces some records, reads exactly these, and commits.
func (c *runningConsumer) process(count int) {
	c.t.Helper()
	if n := c.client.PollFetches(nil).NumRecords(); n > 0 { //nolint:staticcheck // discards the errors of a restart without waiting
		c.t.Fatalf("%d records were read again", n)
	}
	produce(c.t, c.client, "live", c.processed, c.processed+count)
	consume(c.t, c.client, c.processed, c.processed+count)
	rig.Check(c.t, c.client.CommitUncommittedOffsets(c.t.Context()))
	c.processed += count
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
