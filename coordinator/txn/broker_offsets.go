package txn

// BrokerOffsetsTopic is the name under which a transaction stores partitions of the broker's own __consumer_offsets. No real
// topic can have this name. The plain name OffsetsTopic stands for kcoord's shards of groups instead.
const BrokerOffsetsTopic = OffsetsTopic + "@broker"

// NameAtBroker returns the broker's name for a topic of a transaction.
func NameAtBroker(topic string) string {
	if topic == BrokerOffsetsTopic {
		return OffsetsTopic
	}
	return topic
}

// NameInTxn returns the name under which a transaction stores a topic of the broker. Only __consumer_offsets gets another name:
// see BrokerOffsetsTopic.
func NameInTxn(topic string) string {
	if topic == OffsetsTopic {
		return BrokerOffsetsTopic
	}
	return topic
}

// BeginOffsets asks whether a TxnOffsetCommit may be forwarded to a group that the broker owns. It adds the group's partition of
// the broker's __consumer_offsets to the transaction. The response is a WriteVerdict. The node fills in the partition numbers.
type BeginOffsets struct {
	VerifyOffsets
	// Implicit is true for TxnOffsetCommit version 5 and later, which may begin the transaction. With earlier versions, the
	// client has sent AddOffsetsToTxn first. That request adds kcoord's shard of the group to the transaction, even if the broker
	// owns the group.
	Implicit        bool
	BrokerPartition int32
}

// Topics returns the group's partition of the broker's __consumer_offsets.
func (r BeginOffsets) Topics() Topics {
	return Topics{{Name: BrokerOffsetsTopic, Partitions: []int32{r.BrokerPartition}}}
}

func (m *Machine) beginOffsets(e *entry, r BeginOffsets, out *output) Response {
	if r.Implicit {
		return e.writes.count(m.add(e, requestNames[ActAddImplicit], r.Client, r.Producer, r.Topics(), 2, out))
	}
	verified := m.verifyOffsets(e, r.VerifyOffsets)
	result, isResult := verified.(Result)
	if !isResult {
		return verified
	}
	code := result.Code
	if code == none {
		code = m.add(e, "TxnOffsetCommit", r.Client, r.Producer, r.Topics(), m.hard.Txn(e.id).Version, out)
	}
	return e.writes.count(code)
}
