package proxy

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/firstbatch"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// checkOrder returns error codes for the batches that would overtake their producer's first batch in a partition. It may wait for
// the responses to earlier requests. Call it before the transaction's shard counts the request as in flight.
func (c *ProduceChecker) checkOrder(client Client, version int16, p *Produce, producer txn.Producer) firstbatch.Codes {
	if c.Order == nil || p.request.Acks == 0 { // with acks=0, a producer gets no responses and retries no batch
		return nil
	}
	w := writeOf(p.request, version, producer)
	codes := c.Order.Check(client.Context, client.Broker, w, client.Earlier.AwaitResponses)
	if c.Order.Saw(w) {
		p.answered = func(at entity.TopicPartition, code int16) { c.Order.Answered(w, at, code) }
	}
	return codes
}

func writeOf(req *kmsg.ProduceRequest, version int16, producer txn.Producer) firstbatch.Write {
	w := firstbatch.Write{
		TransactionalID: *req.TransactionID, Producer: producer, IsVersion2: version >= firstProduceOfTV2, Sequences: map[entity.TopicPartition]int32{},
	}
	for _, t := range req.Topics {
		for _, partition := range t.Partitions {
			if of, isTransactional := producerOf(partition.Records); isTransactional && of == producer {
				w.Sequences[entity.TopicPartition{Topic: t.Topic, Number: partition.Partition}] = sequenceOf(partition.Records)
			}
		}
	}
	return w
}

// NeedsResponse reports whether the Produce must see the broker's response. If so, the caller must set Response.Produce for
// Relay.
func (p *Produce) NeedsResponse() bool { return p.changed || p.answered != nil }

// noteResponse tells ProduceChecker.Order which batches the broker has written.
func (p *Produce) noteResponse(resp *kmsg.ProduceResponse) {
	if p.answered == nil {
		return
	}
	names := map[[16]byte]string{}
	for name, id := range p.ids {
		names[id] = name
	}
	for _, t := range resp.Topics {
		if p.version >= firstWithTopicIDs {
			t.Topic = names[t.TopicID]
		}
		for _, partition := range t.Partitions {
			p.answered(entity.TopicPartition{Topic: t.Topic, Number: partition.Partition}, partition.ErrorCode)
		}
	}
}
