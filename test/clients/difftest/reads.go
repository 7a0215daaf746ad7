//go:build kafka && full

package difftest

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// ends returns a request for the ends of a topic's partitions.
func ends(topic string) *kmsg.ListOffsetsRequest {
	r := kmsg.NewPtrListOffsetsRequest()
	r.Version = 2
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = topic
	for i := range int32(logPartitions) {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = i, -1
		t.Partitions = append(t.Partitions, p)
	}
	r.Topics = append(r.Topics, t)
	return r
}

// offsets requests the ends of the partitions for one of the isolation levels.
func (d *draw) offsets() kmsg.Request {
	r := ends(d.s.topic)
	r.IsolationLevel = int8(d.IntN(2))
	return r
}

// read fetches the records that the sequence has written, mostly with isolation level read_committed.
func (d *draw) read() kmsg.Request {
	r := kmsg.NewPtrFetchRequest()
	r.MaxBytes, r.SessionEpoch = 1<<20, -1
	r.IsolationLevel = 1
	if d.misbehaves(4) {
		r.IsolationLevel = 0
	}
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = d.s.topic, d.t.ids[d.s.topic]
	for i := range int32(logPartitions) {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = i, 1<<20
		t.Partitions = append(t.Partitions, p)
	}
	r.Topics = append(r.Topics, t)
	return r
}

// producersOf returns a request for the producer states of a topic's partitions.
func producersOf(topic string) *kmsg.DescribeProducersRequest {
	r := kmsg.NewPtrDescribeProducersRequest()
	t := kmsg.NewDescribeProducersRequestTopic()
	t.Topic, t.Partitions = topic, []int32{0, 1, 2}
	r.Topics = append(r.Topics, t)
	return r
}

// forEachOpen calls the function visit for each producer that has an open transaction in a partition.
func forEachOpen(resp kmsg.Response, visit func(partition int32, p producer)) {
	for _, t := range resp.(*kmsg.DescribeProducersResponse).Topics {
		for _, p := range t.Partitions {
			for _, a := range p.ActiveProducers {
				if a.CurrentTxnStartOffset >= 0 {
					visit(p.Partition, producer{a.ProducerID, int16(a.ProducerEpoch)})
				}
			}
		}
	}
}

func (d *draw) describeProducers() kmsg.Request { return producersOf(d.s.topic) }

// findCoordinator finds the coordinator epoch of the last marker. Partitions refuse markers with an earlier epoch.
func (t *target) findCoordinator(topic string) error {
	resp, err := rig.Ask[*kmsg.DescribeProducersResponse](t.addr, producersOf(topic))
	if err != nil {
		return err
	}
	for _, rt := range resp.Topics {
		for _, rp := range rt.Partitions {
			for _, p := range rp.ActiveProducers {
				t.coordinatorEpoch = max(t.coordinatorEpoch, p.CoordinatorEpoch)
			}
		}
	}
	return nil
}

// createLog creates the sequence's own topic, and waits until it accepts records.
func (t *target) createLog(topic string) error {
	id, err := createTopic(t.addr, topic, logPartitions)
	if err != nil {
		return err
	}
	t.ids[topic] = id
	return until("the new topic is not available", func() (bool, error) {
		resp, err := rig.Ask[*kmsg.ListOffsetsResponse](t.addr, ends(topic))
		return ready(resp), err
	})
}

func ready(r *kmsg.ListOffsetsResponse) bool {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return false
			}
		}
	}
	return true
}

// deleteLog deletes the sequence's own topic.
func (t *target) deleteLog(topic string) {
	_ = deleteTopic(t.addr, topic) // an error does not matter
}
