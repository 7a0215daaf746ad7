package entity

// Member says which topics a member of a group reads.
type Member struct {
	Topics   []string // the topics that the member subscribes to by name
	Pattern  string   // the regular expression that it subscribes to, or ""
	Assigned []TopicPartitions
	// MayReadAny means that the member's subscription is unknown.
	MayReadAny bool
	// HasUnnamedTopics means that Assigned lacks some topics, because their names are unknown.
	HasUnnamedTopics bool
	// IsForeign means that the member does not use a consumer protocol. The workers of Kafka Connect are an example.
	IsForeign bool
}

// Offset is a group's position in a partition.
type Offset struct {
	Topic     string
	Partition int32
	Offset    int64
	Committed int64 // the time of the commit, in milliseconds since 1970; 0: unknown
}

// Pending is a partition for which an open transaction has committed an offset.
type Pending struct {
	Partition  TopicPartition
	ProducerID int64 // -1: unknown
}
