//go:build kafka && full

package gatewaytest

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestDeadBroker kills a broker that leads a partition and coordinates a group. A Java producer with retries=10 must
// lose no record, and the group must keep its generation.
func TestDeadBroker(t *testing.T) {
	const topic = "dead"
	g := startGateway(t, topic, 3, 3)
	admin, victim := kadm.NewClient(g.client()), g.brokers[1]
	group := "dead"
	for i := 0; admin.FindGroupCoordinators(t.Context(), group)[group].NodeID != int32(victim.ID); i++ {
		group = fmt.Sprint("dead-", i)
	}
	consumer := g.client(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))
	var consumed atomic.Int32
	rig.InBackground(t, func(ctx context.Context) {
		for ctx.Err() == nil {
			fetches := consumer.PollFetches(ctx)
			fetches.EachError(func(_ string, _ int32, err error) { t.Log(err) })
			consumed.Add(int32(fetches.NumRecords()))
		}
	})

	command := rig.Java(t.Context(), rig.Jars(t, rig.KafkaVersion), "testdata/FewRetries.java", string(g.Address), topic)
	producer := rig.Background(t, "the producer", command)
	rig.Await(t, "the first records", func() bool { return strings.Contains(producer.Log(), "connected") && consumed.Load() > 0 })
	_, before := consumer.GroupMetadata()
	victim.Kill()
	t.Cleanup(victim.Start)
	rig.Await(t, "the producer to exit", func() bool { return !producer.Runs() })
	if !command.ProcessState.Success() {
		t.Fatalf("the producer ended with %s", command.ProcessState)
	}
	rig.Await(t, "all records", func() bool { return consumed.Load() >= 200 })
	rig.Check(t, consumer.CommitUncommittedOffsets(t.Context()))
	if _, after := consumer.GroupMetadata(); after != before {
		t.Errorf("the group went from generation %d to %d", before, after)
	}
}
