//go:build kafka

package gatewaytest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// valueSet is a set of record values for several goroutines.
type valueSet struct {
	mu     sync.Mutex
	values map[string]bool
}

func (s *valueSet) add(r *kgo.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[string(r.Value)] = true
}

func (s *valueSet) size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.values)
}

// TestBrokerRestarts kills and restarts a broker while a producer and a group are active. No client may see a broker's
// own address, every record must be consumed, and all offsets must be committed at the end.
func TestBrokerRestarts(t *testing.T) {
	const topic, partitions = "restarts", 6
	g := startGateway(t, topic, partitions, 3)
	sent, seen := &valueSet{values: map[string]bool{}}, &valueSet{values: map[string]bool{}}

	producer := g.client()
	stopProducer := rig.InBackground(t, func(ctx context.Context) {
		for next, tick := int32(0), time.Tick(50*time.Millisecond); ctx.Err() == nil; <-tick {
			var records []*kgo.Record
			for ; len(records) < 300; next++ {
				records = append(records, &kgo.Record{Topic: topic, Partition: next % partitions, Value: fmt.Append(nil, next)})
			}
			if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
				t.Error(err)
				return
			}
			for _, r := range records {
				sent.add(r)
			}
		}
	})
	var stopConsumers []func()
	for range 2 {
		consumer := g.client(kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic), kgo.AutoCommitInterval(200*time.Millisecond))
		stopConsumers = append(stopConsumers, rig.InBackground(t, func(ctx context.Context) {
			for ctx.Err() == nil {
				consumer.PollFetches(ctx).EachRecord(seen.add)
			}
			if err := consumer.CommitUncommittedOffsets(t.Context()); err != nil {
				t.Error(err)
			}
		}))
	}
	awaitProgress := func(when string) {
		t.Helper()
		wantSent, wantSeen := sent.size()+3000, seen.size()+3000
		rig.Await(t, "progress "+when, func() bool { return sent.size() >= wantSent && seen.size() >= wantSeen })
	}

	admin, victim := kadm.NewClient(g.client()), g.brokers[1]
	awaitProgress("before the kill")
	victim.Kill()
	t.Cleanup(victim.Start) // for the other tests, if this one fails
	awaitProgress("without " + victim.String())
	victim.Start()
	restoreLeaders(t, admin, topic, int32(victim.ID))
	awaitProgress("after the restart")

	stopProducer()
	rig.Await(t, "the last records", func() bool { return seen.size() >= sent.size() })
	for _, stop := range stopConsumers {
		stop()
	}
	if lag, err := admin.Lag(t.Context(), topic); err != nil || lag.Error() != nil || lag[topic].Lag.Total() != 0 {
		t.Errorf("lag %v: %v", lag[topic].Lag, err)
	}
}

// restoreLeaders waits until a broker is in all sets of in-sync replicas, and then makes it a leader again.
func restoreLeaders(t *testing.T, admin *kadm.Client, topic string, broker int32) {
	t.Helper()
	rig.Retry(t, "the restarted broker to catch up", func() error {
		topics, err := admin.ListTopics(t.Context(), topic)
		if err != nil {
			return err
		}
		for _, p := range topics[topic].Partitions {
			if !slices.Contains(p.ISR, broker) {
				return fmt.Errorf("partition %d is not in sync", p.Partition)
			}
		}
		_, err = admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, topics.TopicsSet())
		return err
	})
}

// TestEndpoints checks that Produce and Fetch responses name a new leader with its address at kcoord.
func TestEndpoints(t *testing.T) {
	g := startGateway(t, "endpoints", 1, 1)
	client := g.client()
	topics, err := kadm.NewClient(client).ListTopics(t.Context(), "endpoints")
	rig.Check(t, err)
	topic := topics["endpoints"]
	leader := topic.Partitions[0].Leader
	other := client.Broker(int(leader%3 + 1))
	expectLeader := func(api string, id int32, host string, port int32) {
		t.Helper()
		if address := fmt.Sprint(host, ":", port); id != leader || address != g.ports[leader] {
			t.Errorf("%s names leader %d at %s, not %d at %s", api, id, address, leader, g.ports[leader])
		}
	}

	// The batch must be valid, because the broker checks it before it reports the leader.
	batch := recordbatch.Encode(nil, recordbatch.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1}, []recordbatch.Record{{Value: []byte{}}})
	produced, err := (&kmsg.ProduceRequest{Acks: 1, TimeoutMillis: 1000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic.Topic, TopicID: topic.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}).RequestWith(t.Context(), other)
	if err != nil || len(produced.Brokers) != 1 {
		t.Fatalf("Produce: %+v: %v", produced, err)
	}
	expectLeader("Produce", produced.Brokers[0].NodeID, produced.Brokers[0].Host, produced.Brokers[0].Port)

	fetch := kmsg.NewPtrFetchRequest()
	fetch.Topics = []kmsg.FetchRequestTopic{{TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	fetched, err := fetch.RequestWith(t.Context(), other)
	if err != nil || len(fetched.Brokers) != 1 {
		t.Fatalf("Fetch: %+v: %v", fetched, err)
	}
	expectLeader("Fetch", fetched.Brokers[0].NodeID, fetched.Brokers[0].Host, fetched.Brokers[0].Port)
}
