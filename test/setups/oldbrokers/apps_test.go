//go:build kafka && full

package oldbrokers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

const (
	input, output    = "input", "output"
	partitions       = 3
	readers, copiers = "readers", "copiers" // groups
	copier           = "copier"             // a transactional id
)

// apps are a consumer, and a worker that copies the same records in transactions.
type apps struct {
	t       *testing.T
	site    *rig.Site
	options []kgo.Opt
	client  *kgo.Client
	end     int64 // of each partition of the input

	stopReader, stopCopier func()
}

// startApps returns when both groups have committed.
func startApps(t *testing.T, s *rig.Site, seeds ...string) *apps {
	a := &apps{t: t, site: s, options: slices.Clip(append(rig.FranzRetries(), kgo.SeedBrokers(seeds...))), stopCopier: func() {}}
	a.client = a.newClient(kgo.UnknownTopicRetries(-1))
	a.createTopic(rig.Address(seeds[0]), input)
	a.createTopic(rig.Address(seeds[0]), output)
	reader := a.newClient(kgo.ConsumerGroup(readers), kgo.ConsumeTopics(input), kgo.AutoCommitInterval(500*time.Millisecond))
	a.stopReader = rig.InBackground(a.t, func(ctx context.Context) {
		defer reader.Close()
		for ctx.Err() == nil {
			reader.PollFetches(ctx)
		}
	})
	a.restartCopier()
	return a
}

func (a *apps) newClient(options ...kgo.Opt) *kgo.Client {
	return a.site.Broker().Direct.Franz(a.t, append(options, a.options...)...) // a.options replace the address
}

// restartCopier returns when the new worker has committed.
func (a *apps) restartCopier() {
	a.t.Helper()
	a.stopCopier()
	w := &txnworker.Worker{ID: copier, Group: copiers, Input: input, Output: output, Options: a.options, OnError: func(err error) { a.t.Log(err) }}
	a.stopCopier = rig.InBackground(a.t, w.Run)
	a.advance()
}

func (a *apps) initProducer(id string) {
	client := a.newClient(kgo.TransactionalID(id))
	defer client.Close()
	_, _, err := client.ProducerID(a.t.Context())
	rig.Check(a.t, err)
}

// advance appends a record to each partition, and waits until both groups have committed them.
func (a *apps) advance() {
	a.t.Helper()
	for p := range int32(partitions) {
		a.client.Produce(a.t.Context(), &kgo.Record{Topic: input, Partition: p}, nil)
	}
	a.end++
	a.awaitOffsets()
}

func (a *apps) awaitOffsets() {
	a.t.Helper()
	rig.AwaitOffsets(a.t, a.client, readers, partitions*a.end)
	rig.AwaitOffsets(a.t, a.client, copiers, partitions*a.end)
}

func (a *apps) stopAndCheck() {
	a.t.Helper()
	a.stopReader()
	a.stopCopier()
	rig.Check(a.t, a.site.Topic(output, partitions).Check(a.t.Context(), slices.Repeat([]int64{a.end}, partitions)))
}

// createTopic creates a topic on the data brokers. Like an admin client, it first asks its bootstrap server for the controller.
func (a *apps) createTopic(bootstrap rig.Address, name string) {
	a.t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for p := range partitions {
		assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p)}
		for i := range a.site.Data {
			assignment.Replicas = append(assignment.Replicas, int32(a.site.Data[(p+i)%len(a.site.Data)].ID))
		}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}
	rig.Retry(a.t, "the topic "+name, func() error {
		m, err := rig.Ask[*kmsg.MetadataResponse](bootstrap, &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{}})
		i := slices.IndexFunc(m.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == m.ControllerID })
		if i < 0 {
			return errors.Join(err, errors.New("there is no controller"))
		}
		controller := rig.Address(fmt.Sprint(m.Brokers[i].Host, ":", m.Brokers[i].Port))
		resp, err := rig.Ask[*kmsg.CreateTopicsResponse](controller, &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
		if err != nil || resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	})
}
