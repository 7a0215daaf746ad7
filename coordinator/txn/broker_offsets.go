package txn

// BrokerOffsetsTopic is the name under which a transaction stores partitions of the broker's own __consumer_offsets.
// OffsetsTopic stands for kcoord's shards of groups. No real topic can have this name.
const BrokerOffsetsTopic = OffsetsTopic + "@broker"

// NameAtBroker returns the broker's name for a topic of a transaction.
func NameAtBroker(topic string) string {
	if topic == BrokerOffsetsTopic {
		return OffsetsTopic
	}
	return topic
}

// NameInTxn returns the name under which a transaction stores a topic of the broker.
func NameInTxn(topic string) string {
	if topic == OffsetsTopic {
		return BrokerOffsetsTopic
	}
	return topic
}
