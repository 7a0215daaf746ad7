package legacy

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// ErrRefused means that kcoord refused the records of a Produce with acks=0. As in Kafka, the client only sees that its
// connection closes.
var ErrRefused = errors.New("an old client sent invalid records with acks=0, and such requests have no response")

// produceResults contains the response for each partition of a Produce.
type produceResults map[topicPartition]kmsg.ProduceResponseTopicPartition

// produce translates Produce 0 to 2. The broker gets one batch for each partition whose message set is valid and not
// empty. kcoord answers for the other partitions.
func (t *translation) produce(old *kmsg.ProduceRequest) (kmsg.Response, error) {
	req, results, err := t.upConvert(old)
	if err != nil {
		return nil, err
	}
	if err := t.authorize(results); err != nil {
		return nil, err
	}
	if old.Acks == 0 {
		return nil, t.produceSilently(req, results)
	}
	out := kmsg.NewPtrProduceResponse()
	if len(req.Topics) > 0 {
		resp, err := t.ask(req)
		if err != nil {
			return nil, err
		}
		out = resp.(*kmsg.ProduceResponse)
	}
	for _, topic := range out.Topics {
		for _, p := range topic.Partitions {
			results[topicPartition{topic.Topic, p.Partition}] = p
		}
	}
	out.Topics = results.inOrderOf(old)
	return out, nil
}

// authorize sets TOPIC_AUTHORIZATION_FAILED in the results of topics that the client may not write. kcoord must check these
// partitions itself, because they are not sent to the broker.
func (t *translation) authorize(results produceResults) error {
	if t.Rights == nil || len(results) == 0 {
		return nil
	}
	var topics []string
	for tp := range results {
		topics = append(topics, tp.topic)
	}
	denied, err := t.Rights.Denied(access.TopicWrite, topics)
	for tp, result := range results {
		if denied[tp.topic] {
			result.ErrorCode = kerr.TopicAuthorizationFailed.Code
			results[tp] = result
		}
	}
	return err
}

func (t *translation) produceSilently(req *kmsg.ProduceRequest, results produceResults) error {
	if len(req.Topics) > 0 {
		if err := t.Broker.Tell(req); err != nil {
			return err
		}
	}
	for _, p := range results {
		if p.ErrorCode != 0 {
			return ErrRefused
		}
	}
	return nil
}

// upConvert converts an old Produce into a request for the broker. It also returns the results for the partitions that the new
// request omits, because their message sets are empty or were refused.
func (t *translation) upConvert(old *kmsg.ProduceRequest) (*kmsg.ProduceRequest, produceResults, error) {
	sets, size := messageSets(old)
	size += len(sets) * recordbatch.HeaderSize
	if err := t.memory.resize(t.ctx, max(2*size, t.memory.wanted)); err != nil { // twice the size: the batches, and their copies in the frame
		return nil, nil, err
	}
	req := &kmsg.ProduceRequest{Version: t.Current, Acks: old.Acks, TimeoutMillis: old.TimeoutMillis}
	results, converted := produceResults{}, 0
	for _, topic := range old.Topics {
		var valid []kmsg.ProduceRequestTopicPartition
		for _, p := range topic.Partitions {
			tp := topicPartition{topic.Topic, p.Partition}
			set, pending := sets[tp]
			if !pending {
				continue
			}
			delete(sets, tp)
			batch, code := t.batchOf(tp, set, old.Acks)
			if converted += len(batch); converted > totalBytes {
				return nil, nil, wire.ErrMemory
			}
			if err := t.memory.cover(2 * converted); err != nil {
				return nil, nil, err
			}
			if len(batch) == 0 {
				results[tp] = kmsg.ProduceResponseTopicPartition{Partition: p.Partition, ErrorCode: code, BaseOffset: -1, LogAppendTime: -1}
			} else {
				valid = append(valid, kmsg.ProduceRequestTopicPartition{Partition: p.Partition, Records: batch})
			}
			if err := t.ctx.Err(); err != nil {
				return nil, nil, err
			}
		}
		if len(valid) > 0 {
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: topic.Topic, Partitions: valid})
		}
	}
	return req, results, nil
}

// messageSets returns the message set of each partition, and the total size of the sets. If a request names a partition twice,
// the last set is used, as in Kafka.
func messageSets(req *kmsg.ProduceRequest) (sets map[topicPartition][]byte, size int) {
	sets = map[topicPartition][]byte{}
	for _, topic := range req.Topics {
		for _, p := range topic.Partitions {
			sets[topicPartition{topic.Topic, p.Partition}] = p.Records
			size += len(p.Records)
		}
	}
	return sets, size
}

// batchOf converts a message set. A set without messages gives neither a batch nor an error code.
func (t *translation) batchOf(tp topicPartition, set []byte, acks int16) (batch []byte, code int16) {
	if acks < -1 || acks > 1 {
		return nil, kerr.InvalidRequiredAcks.Code
	}
	var err error
	t.convert(func() { batch, err = recordbatch.UpConvert(nil, set, maxPlainBytes) })
	if err != nil {
		return nil, t.refuse(tp, err)
	}
	return batch, 0
}

// inOrderOf moves the results out of r, and returns them in the order of the partitions in req. Each topic appears once.
func (r produceResults) inOrderOf(req *kmsg.ProduceRequest) (topics []kmsg.ProduceResponseTopic) {
	index := map[string]int{}
	for _, topic := range req.Topics {
		for _, p := range topic.Partitions {
			tp := topicPartition{topic.Topic, p.Partition}
			result, ok := r[tp]
			if !ok {
				continue
			}
			delete(r, tp)
			if _, ok := index[tp.topic]; !ok {
				index[tp.topic] = len(topics)
				topics = append(topics, kmsg.ProduceResponseTopic{Topic: tp.topic})
			}
			out := &topics[index[tp.topic]]
			out.Partitions = append(out.Partitions, result)
		}
	}
	return topics
}
