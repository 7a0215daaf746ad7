package txns

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// internalTopic reports whether a topic is one of Kafka's own.
func internalTopic(name string) bool {
	return name == txn.OffsetsTopic || name == "__transaction_state" || name == "__share_group_state"
}

// addPartitionsToTxn handles AddPartitionsToTxn requests. Differences between versions:
//
//	0–3   one transaction, from a client
//	4, 5  several transactions, from brokers, which add partitions or only verify them (KIP-890)
//
// As in Kafka, a transaction stays unchanged if one of its partitions does not exist, or if a client names an internal
// topic. Clients cannot write to internal topics. Before they commit offsets, they add the group with AddOffsetsToTxn.
func addPartitionsToTxn(k *call.Call, req *kmsg.AddPartitionsToTxnRequest) error {
	all := req.Transactions
	if k.Version < 4 {
		one := kmsg.NewAddPartitionsToTxnRequestTransaction()
		one.TransactionalID, one.ProducerID, one.ProducerEpoch = req.TransactionalID, req.ProducerID, req.ProducerEpoch
		for _, t := range req.Topics {
			one.Topics = append(one.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
		all = []kmsg.AddPartitionsToTxnRequestTransaction{one}
	}
	k.Respond = func(k *call.Call, _ group.Response, err error) kmsg.Response {
		return addPartitionsResponse(k, all, err, func(i int) call.Part { return k.PartOr(i, err) })
	}
	if k.Version < 4 && !k.Conn.Owns(call.OfTxn(req.TransactionalID).Name) && passPartitions(k, req, all) {
		return nil
	}
	right, name := access.TxnWrite, req.TransactionalID
	if k.Version >= 4 {
		right, name = access.ClusterAction, access.Cluster
	}
	if !k.Authorize(right, name, k.Respond) {
		return nil
	}
	// Clients need rights on the topics, but brokers do not. Brokers send version 4 or later, in which req.Topics is empty, so
	// this check denies them nothing.
	denied := call.DeniedOf(k, access.TopicWrite, req.Topics, func(t *kmsg.AddPartitionsToTxnRequestTopic) string { return t.Topic })
	lookup := k.Server.LookupTopics()
	for i := range all {
		for _, t := range all[i].Topics {
			if !denied[t.Topic] {
				lookup.AddName(t.Topic, t.Partitions...)
			}
		}
	}
	lookup.Ask(k.Conn.Context())
	addPartitions(k, all, passBatch(k, req, lookup), lookup, denied)
	return nil
}

// addPartitions passes a transaction to the coordinator if all of its partitions exist. Other transactions are refused.
func addPartitions(k *call.Call, all []kmsg.AddPartitionsToTxnRequestTransaction, passed map[string]call.Part, lookup *upstream.Lookup, denied map[string]bool) {
	k.ExpectParts(len(all), k.Respond)
	for i := range all {
		t := &all[i]
		if p, isPassed := passed[t.TransactionalID]; isPassed {
			k.CompletePart(i, p.Resp, p.Err)
			continue
		}
		if refused := missingPartitionsResponse(t, k.Version >= 4, lookup, denied); refused != nil {
			k.CompletePart(i, refused, nil)
			continue
		}
		r := txn.AddPartitions{Client: k.Conn.TxnClient(), AddPartitionsToTxnRequestTransaction: t, Broker: k.Version >= 4}
		if !r.Broker {
			r.Client = k.Conn.ControlClient(t.TransactionalID)
		}
		k.Conn.Transactions().Txn(r, func(resp txn.Response, err error) {
			k.Guard(func() {
				if _, stale := resp.(txn.Stale); stale && err == nil {
					k.CompleteTxn(resp, nil)
					return
				}
				k.CompletePart(i, resp, err)
			})
		})
	}
}

// missingPartitionsResponse returns the response for a transaction with partitions that do not exist, or that clients
// cannot write to. If the transaction has no such partitions, it returns nil.
func missingPartitionsResponse(t *kmsg.AddPartitionsToTxnRequestTransaction, broker bool, lookup *upstream.Lookup, denied map[string]bool) *kmsg.AddPartitionsToTxnResponseTransaction {
	code := func(topic string, partition int32) int16 {
		switch {
		case denied[topic] || !broker && internalTopic(topic):
			return kerr.TopicAuthorizationFailed.Code
		case lookup.Has(topic, partition):
			return kerr.OperationNotAttempted.Code
		case lookup.Err != nil:
			return call.Code(lookup.Err)
		}
		return kerr.UnknownTopicOrPartition.Code
	}
	for _, topic := range t.Topics {
		for _, partition := range topic.Partitions {
			if code(topic.Topic, partition) != kerr.OperationNotAttempted.Code {
				return txn.AnswerOnce(t, code)
			}
		}
	}
	return nil
}

func addPartitionsResponse(k *call.Call, all []kmsg.AddPartitionsToTxnRequestTransaction, err error, part func(int) call.Part) kmsg.Response {
	out := kmsg.NewPtrAddPartitionsToTxnResponse()
	if call.Code(err) == kerr.ClusterAuthorizationFailed.Code {
		out.ErrorCode = k.TxnCode(call.Code(err))
		return out
	}
	for i := range all {
		p := part(i)
		t, ok := p.Resp.(*kmsg.AddPartitionsToTxnResponseTransaction)
		if p.Err != nil || !ok {
			failed := call.Code(p.Err)
			t = txn.AnswerPartitions(&all[i], func(string, int32) int16 { return failed })
		}
		for j := range t.Topics {
			for l := range t.Topics[j].Partitions {
				at := &t.Topics[j].Partitions[l]
				at.ErrorCode = k.TxnCode(at.ErrorCode)
			}
		}
		if k.Version >= 4 {
			out.Transactions = append(out.Transactions, *t)
			continue
		}
		for _, at := range t.Topics {
			topic := kmsg.NewAddPartitionsToTxnResponseTopic()
			topic.Topic = at.Topic
			for _, p := range at.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: p.Partition, ErrorCode: p.ErrorCode})
			}
			out.Topics = append(out.Topics, topic)
		}
	}
	return out
}
