//go:build kafka

package adoption

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// mirrored is a group with a topic of two partitions, and admin clients on both sides of a gateway.
type mirrored struct {
	*gateway
	t               *testing.T
	name            string
	through, direct *kadm.Client
}

func startMirrored(t *testing.T) *mirrored {
	return startMirroredWith(t, rig.Settings{"offsets.mirror.interval.ms": "50", "transaction.offset.commit.legacy": "allow"})
}

func startMirroredWith(t *testing.T, settings rig.Settings) *mirrored {
	t.Parallel()
	g := startGateway(t, settings)
	g.broker.CreateTopic(nameOf(t), 2, 1)
	return &mirrored{g, t, nameOf(t), kadm.NewClient(g.Franz(t)), kadm.NewClient(g.broker.Direct.Franz(t))}
}

// commit commits the offsets of the first partitions.
func (m *mirrored) commit(client *kadm.Client, values ...int64) {
	m.t.Helper()
	var offsets kadm.Offsets
	for i, v := range values {
		offsets.Add(kadm.Offset{Topic: m.name, Partition: int32(i), At: v, LeaderEpoch: 0, Metadata: "note"})
	}
	rig.Retry(m.t, "a commit", func() error { return client.CommitAllOffsets(m.t.Context(), m.name, offsets) })
}

// await waits until a client sees exactly these offsets, with the leader epoch and the metadata of commit.
func (m *mirrored) await(client *kadm.Client, want ...int64) {
	m.t.Helper()
	rig.Retry(m.t, fmt.Sprint("the offsets ", want), func() error {
		offsets, err := client.FetchOffsets(m.t.Context(), m.name)
		var got []int64
		for _, o := range offsets.Sorted() {
			got = append(got, o.At)
			if o.LeaderEpoch != 0 || o.Metadata != "note" {
				return fmt.Errorf("got %+v", o)
			}
		}
		if err == nil && fmt.Sprint(got) != fmt.Sprint(want) {
			err = fmt.Errorf("got %v", got)
		}
		return err
	})
}

func TestMirrorShowsTrueOffsets(t *testing.T) {
	m := startMirrored(t)
	m.commit(m.through, 7, 8)
	m.await(m.direct, 7, 8)
	out, err := rig.Tool(t, "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
		"--bootstrap-server", string(m.broker.Direct), "--describe", "--group", m.name)
	rig.Check(t, err)
	rig.Expect(t, out, m.name+` +0 +7 `, m.name+` +1 +8 `)

	producer := rig.Alone(m.Node).NewProducer(m.name, rig.TransactionVersion(2))
	producer.SendOffset(m.name, m.name, 1000)
	m.commit(m.through, 3, 9)
	m.await(m.direct, 3, 9)
	producer.Abort()
	deleted, err := m.through.DeleteOffsets(t.Context(), m.name, kadm.TopicsSet{m.name: {1: {}}})
	rig.Check(t, err)
	rig.Check(t, deleted.Error())
	m.await(m.direct, 3)
	_, err = m.through.DeleteGroup(t.Context(), m.name)
	rig.Check(t, err)
	m.await(m.through)
	m.await(m.direct)

	// This is the view of Burrow: the offsets of the first partition, up to their tombstone.
	reader := m.broker.Direct.Franz(t, kgo.ConsumeTopics("__consumer_offsets"))
	var seen []int64
	for isDeleted := false; !isDeleted; {
		fetches := reader.PollFetches(t.Context())
		rig.Check(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			var key kmsg.OffsetCommitKey
			var value kmsg.OffsetCommitValue
			if key.ReadFrom(r.Key) != nil || key.Version > 1 || key.Group != m.name || key.Partition != 0 {
				continue
			}
			if isDeleted = r.Value == nil; !isDeleted {
				rig.Check(t, value.ReadFrom(r.Value))
				seen = append(seen, value.Offset)
			}
		}
	}
	if got := fmt.Sprint(slices.Compact(seen)); got != "[7 3]" {
		t.Errorf("__consumer_offsets has %s, want [7 3]", got)
	}
}

func TestMirrorStopsAtForeignOffsets(t *testing.T) {
	m := startMirrored(t)
	m.commit(m.through, 10)
	m.await(m.direct, 10)
	m.commit(m.direct, 4)
	m.commit(m.through, 20)
	m.AwaitLog("kcoord groups resume-mirror " + m.name)
	m.await(m.direct, 4)
	_, err := m.Admin("groups", "resume-mirror", m.name, "--yes")
	rig.Check(t, err)
	m.await(m.direct, 20)
}

func TestMirrorStopsAtForeignMembers(t *testing.T) {
	for _, protocol := range []rig.Protocol{"classic", "consumer"} {
		t.Run(string(protocol), func(t *testing.T) {
			m := startMirrored(t)
			m.commit(m.through, 0)
			m.await(m.direct, 0)
			member := m.broker.Direct.Franz(t, protocol.Franz(kgo.ConsumerGroup(m.name), kgo.ConsumeTopics(m.name), kgo.DisableAutoCommit())...)
			rig.Await(t, "a member at the broker", func() bool { _, generation := member.GroupMetadata(); return generation > 0 })
			m.commit(m.through, 1)
			m.AwaitLog(`"bypass":"members"`)
			member.Close()
			m.await(m.direct, 1)
			m.AwaitLog("the bypass of a group has ended")
		})
	}
}

func TestMirrorOutlivesKcoord(t *testing.T) {
	m := startMirrored(t)
	m.commit(m.through, 500, 600)
	m.await(m.direct, 500, 600)

	// The crash loses the queue of the mirror.
	m.Stop()
	m.Settings["offsets.mirror.interval.ms"] = "3600000"
	m.Start()
	m.commit(m.through, 550, 700)
	m.CrashAndRestart()
	m.await(m.direct, 550, 700)

	m.LoseDisk()
	m.Start()
	m.await(m.through, 550, 700)
}

func TestMirrorAfterFailover(t *testing.T) {
	t.Parallel()
	broker, name := sharedBrokers()[0].For(t), nameOf(t)
	broker.CreateTopic(name, 1, 1)
	quorum := rig.StartQuorum(broker, rig.Settings{"offsets.mirror.interval.ms": "50"})
	direct := kadm.NewClient(broker.Direct.Franz(t))
	await := func(want int64) {
		rig.Await(t, fmt.Sprint("offset ", want, " at the broker"), func() bool {
			offsets, _ := direct.FetchOffsets(t.Context(), name)
			return offsets[name][0].At == want
		})
	}
	quorum.Commit(name, name, 100)
	await(100)
	quorum.Commit(name, name, 10)
	quorum.Leader().Kill()
	await(10)
}
