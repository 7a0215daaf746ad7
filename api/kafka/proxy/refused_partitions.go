package proxy

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
)

// refusedPartition is a partition of a Produce that the broker does not get.
type refusedPartition struct {
	topic     string
	id        [16]byte
	partition int32
	code      int16
	message   string // Kafka's error message; "" if the code says everything
}

// refuse removes partitions from a request if their transaction does not accept them. The function codeOf returns an
// error code of package txn. It is called only for records of a transaction.
func (c *ProduceChecker) refuse(p *Produce, version int16, codeOf func(string, *kmsg.ProduceRequestTopicPartition) int16) {
	p.takeOut(version, func(topic string, partition *kmsg.ProduceRequestTopicPartition) (int16, string) {
		if _, transactional := producerOf(partition.Records); !transactional {
			return 0, ""
		}
		cause := codeOf(topic, partition)
		if cause == 0 {
			return 0, ""
		}
		code := c.ProduceCode(version, cause)
		return code, refusalMessage(cause, code)
	})
}

// refuseDeniedID refuses all partitions if the client may not write with the transactional id. As in Kafka, only
// transactional records need this right.
func (p *Produce) refuseDeniedID(rights access.Authorizer, version int16) error {
	if rights == nil || !slices.ContainsFunc(p.request.Topics, hasTransactionalRecords) {
		return nil
	}
	denied, err := rights.Denied(access.TxnWrite, []string{*p.request.TransactionID})
	if len(denied) > 0 {
		p.takeOut(version, func(string, *kmsg.ProduceRequestTopicPartition) (int16, string) {
			return kerr.TransactionalIDAuthorizationFailed.Code, ""
		})
	}
	return err
}

func hasTransactionalRecords(t kmsg.ProduceRequestTopic) bool {
	return slices.ContainsFunc(t.Partitions, func(p kmsg.ProduceRequestTopicPartition) bool {
		_, transactional := producerOf(p.Records)
		return transactional
	})
}

// refuseDeniedTopics refuses the topics that the client may not write. The broker would refuse their records too, but
// the transaction would still write markers to them.
func (p *Produce) refuseDeniedTopics(rights access.Authorizer, version int16) error {
	if rights == nil {
		return nil
	}
	names := make([]string, len(p.request.Topics))
	for i := range names {
		names[i] = p.request.Topics[i].Topic
	}
	denied, err := rights.Denied(access.TopicWrite, names)
	p.takeOut(version, func(topic string, _ *kmsg.ProduceRequestTopicPartition) (int16, string) {
		if denied[topic] {
			return kerr.TopicAuthorizationFailed.Code, ""
		}
		return 0, ""
	})
	return err
}

// refusalMessage returns the error message for a refused partition. Only the codes that hide the real cause from the client get a
// message. For other codes it returns "".
func refusalMessage(cause, code int16) string {
	switch code {
	case kerr.InvalidTxnState.Code:
		return "Partition was not added to the transaction"
	case kerr.NotEnoughReplicas.Code:
		return "Unable to verify the partition has been added to the transaction. Underlying error: " + kerr.TypedErrorForCode(cause).Message
	}
	return ""
}

// refuseAll refuses a request with records of several producers, as Kafka does.
func (p *Produce) refuseAll(version int16) {
	const message = "Transactional records contained more than one producer ID"
	code := kerr.InvalidProducerIDMapping.Code
	for i := range p.refused {
		p.refused[i].code, p.refused[i].message = code, message
	}
	p.takeOut(version, func(string, *kmsg.ProduceRequestTopicPartition) (int16, string) { return code, message })
}

// takeOut removes the partitions for which the function check returns an error code.
func (p *Produce) takeOut(version int16, check func(string, *kmsg.ProduceRequestTopicPartition) (int16, string)) {
	for i := range p.request.Topics {
		t := &p.request.Topics[i]
		t.Partitions = slices.DeleteFunc(t.Partitions, func(partition kmsg.ProduceRequestTopicPartition) bool {
			code, message := check(t.Topic, &partition)
			if code == 0 {
				return false
			}
			r := refusedPartition{topic: t.Topic, id: t.TopicID, partition: partition.Partition, code: code, message: message}
			if version >= firstWithTopicIDs {
				r.topic = ""
			}
			p.refused = append(p.refused, r)
			return true
		})
	}
	removeEmptyTopics(p.request)
}

// RefusedCodes returns the error code of each refused partition.
func (p *Produce) RefusedCodes() []int16 {
	codes := make([]int16, len(p.refused))
	for i := range p.refused {
		codes[i] = p.refused[i].code
	}
	return codes
}

// Refusal returns the response to a request that is not forwarded, because all of its partitions were refused.
func (p *Produce) Refusal() *kmsg.ProduceResponse {
	resp := kmsg.NewPtrProduceResponse()
	p.addRefused(resp)
	return resp
}

func (p *Produce) addRefused(resp *kmsg.ProduceResponse) {
	if len(p.refused) == 0 {
		return
	}
	type topic struct {
		name string
		id   [16]byte
	}
	topics := make(map[topic]int, len(resp.Topics)+1)
	for i, t := range resp.Topics {
		topics[topic{t.Topic, t.TopicID}] = i
	}
	for _, r := range p.refused {
		partition := kmsg.NewProduceResponseTopicPartition()
		partition.Partition, partition.ErrorCode = r.partition, r.code
		partition.BaseOffset, partition.LogAppendTime, partition.LogStartOffset = -1, -1, -1
		if r.message != "" {
			partition.ErrorMessage = &r.message
		}
		i, ok := topics[topic{r.topic, r.id}]
		if !ok {
			i = len(resp.Topics)
			topics[topic{r.topic, r.id}] = i
			resp.Topics = append(resp.Topics, kmsg.ProduceResponseTopic{Topic: r.topic, TopicID: r.id})
		}
		resp.Topics[i].Partitions = append(resp.Topics[i].Partitions, partition)
	}
}
