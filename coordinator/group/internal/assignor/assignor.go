package assignor

// TopicID is Kafka's id of a topic.
type TopicID [16]byte

// Assignment lists partitions by topic. Each list is ascending and not empty.
type Assignment = map[TopicID][]int32

// Member is a member of the group.
type Member struct {
	ID         string
	InstanceID string     // empty for a dynamic member
	Topics     []TopicID  // the subscription, in any order; assignors are faster if members share one slice
	Target     Assignment // the present target assignment; it may name partitions that no longer exist
}

// Spec is the input of an assignor.
type Spec struct {
	Members    []Member          // in any order, with distinct ids
	Partitions map[TopicID]int32 // the partition count of each topic; other topics do not exist
}

// Result is the new target assignment of each member, by member id. A member without partitions has a nil Assignment.
// The caller must not change the assignments: they may share memory with each other and with the Spec.
type Result map[string]Assignment
