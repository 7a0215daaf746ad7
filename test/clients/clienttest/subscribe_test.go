package clienttest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestRegularExpression subscribes to a pattern. franz-go finds the matching topics itself, and joins again when a new
// topic matches. The other libraries do not support patterns. The partitions of both topics are assigned together, so
// one member may get a whole topic.
func TestRegularExpression(t *testing.T) {
	t.Parallel()
	k := start(t)
	k.topic("orders-eu", 2, 1)
	k.topic("returns", 2, 1)
	l := newLedger()
	for _, c := range []string{"anna", "ben"} {
		joinFranz(t, k, memberConfig{"g", "^orders-", c, "", l}, kgo.ConsumeRegex(), kgo.MetadataMaxAge(10*heartbeat))
	}
	a := franz("kgo", "").admin(t, k)
	want := []string{"orders-eu"}
	subscribed := func() error {
		d, err := a.describe("g")
		if err != nil {
			return err
		}
		all := map[string]int{}
		for _, t := range want {
			count, err := d.owned(t, 2)
			if err != nil {
				return fmt.Errorf("%s: %w", t, err)
			}
			for c, n := range count {
				all[c] += n
			}
		}
		if each := len(want); !maps.Equal(all, map[string]int{"anna": each, "ben": each}) {
			return fmt.Errorf("the members own %v partitions", all)
		}
		for _, m := range d.members {
			if !slices.Equal(m.subscribed, want) {
				return fmt.Errorf("%s is subscribed to %v", m.client, m.subscribed)
			}
		}
		return nil
	}
	rig.Retry(t, "one topic is shared", subscribed)
	k.topic("orders-us", 2, 1)
	want = append(want, "orders-us")
	rig.Retry(t, "the new topic is shared, too", subscribed)
}

// TestLargeSubscriptions checks that long subscriptions and user data are returned completely, even after a kill.
func TestLargeSubscriptions(t *testing.T) {
	t.Parallel()
	k := start(t)
	k.topic(topic, partitions, records)
	l := newLedger()
	note := bytes.Repeat([]byte("user data "), 30_000)
	m := joinSarama(t, k, memberConfig{"g", topic, "anna", "", l}, sarama.MaxVersion, func(c *sarama.Config) {
		c.Consumer.Group.Member.UserData = note
	})
	a := newSaramaAdmin(t, k, sarama.MaxVersion)
	whole := func() error {
		d, err := a.describe("g")
		if err == nil {
			err = d.checkBalanced(topic, partitions, "anna")
		}
		if err == nil && !bytes.Equal(d.members[0].userData, note) {
			t.Fatalf("%d bytes of user data came back of %d", len(d.members[0].userData), len(note))
		}
		return err
	}
	rig.Retry(t, "the member is described", whole)
	k.kill()
	k.Start()
	rig.Retry(t, "the member is described again", whole)
	m.leave()

	many := []string{topic}
	for i := range 300 {
		many = append(many, fmt.Sprintf("a-topic-with-a-rather-long-name-%080d", i))
	}
	joinFranz(t, k, memberConfig{"wide", topic, "ben", "", l}, kgo.ConsumeTopics(many...), kgo.AllowAutoTopicCreation())
	f := franz("kgo", "").admin(t, k)
	rig.Retry(t, "all topics are assigned", func() error {
		d, err := f.describe("wide")
		if err != nil || len(d.members) == 0 || len(d.members[0].subscribed) == 0 {
			return fmt.Errorf("%+v, %w", d, err)
		}
		if n := len(d.members[0].partitions); n != len(many) {
			return fmt.Errorf("%d topics are assigned of %d", n, len(many))
		}
		return nil
	})
}

// TestKafkaGoReader uses kafka-go's type Reader, as most applications do. Two Readers of a group commit what they have
// fetched.
func TestKafkaGoReader(t *testing.T) {
	t.Parallel()
	k := start(t)
	k.topic(topic, partitions, records)
	l := newLedger()
	for _, c := range []string{"anna", "ben"} {
		r := kafka.NewReader(kafka.ReaderConfig{
			Brokers: []string{k.address}, GroupID: "g", Topic: topic, Dialer: &kafka.Dialer{ClientID: c, Timeout: session},
			StartOffset: kafka.FirstOffset, MaxWait: 10 * heartbeat, ReadBatchTimeout: 10 * heartbeat, ReadLagInterval: -1, HeartbeatInterval: slowHeartbeat,
			SessionTimeout: session, RebalanceTimeout: rebalance, JoinGroupBackoff: retrySoon,
		})
		done := make(chan struct{})
		go func() {
			defer close(done)
			for {
				m, err := r.FetchMessage(t.Context())
				if err != nil {
					return
				}
				l.consumed(int32(m.Partition), m.Offset)
				if r.CommitMessages(t.Context(), m) == nil {
					l.acknowledged(int32(m.Partition), m.Offset+1)
				}
			}
		}()
		t.Cleanup(func() { r.Close(); <-done })
	}
	a := newKafkaGoAdmin(t, k)
	rig.Retry(t, "both share the partitions", func() error {
		d, err := a.describe("g")
		if err != nil {
			return err
		}
		return d.checkBalanced(topic, partitions, "anna", "ben")
	})
	rig.Retry(t, "everything is consumed", func() error { return l.allConsumed(endsAt(records)) })
	got, err := a.committed("g", topic, partitions)
	for p := range int32(partitions) {
		if got[p] != records {
			t.Errorf("partition %d is at %d of %d, %v", p, got[p], records, err)
		}
	}
}
