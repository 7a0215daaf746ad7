package coordinator

import "context"

// Topics gives access to the topics of the cluster. If it also has the methods Verify and Ask of upstream.Topics, the node notices
// at once that a topic was created again or has returned. With SawDeletion and SilentSince too, a fetch waits while the
// topic of its offsets is in doubt.
type Topics interface {
	// ClusterID returns the id of the cluster. It does not wait.
	ClusterID() string
	// ID returns the id of a topic, or zero if it is not known. It does not wait.
	ID(name string) [16]byte
	// AskID is like ID, but asks the brokers unless they are down. It fails if the context ends while the offsets of a
	// deleted topic of this name are being deleted.
	AskID(ctx context.Context, name string) ([16]byte, error)
	// IDs returns the ids of all topics by name. They may come from a broker that lags.
	IDs(ctx context.Context) (map[string][16]byte, error)
	// Confirm returns those of the topics whose id the brokers agree on.
	Confirm(ctx context.Context, ids map[string][16]byte) (map[string][16]byte, error)
}

// DeleteTopicOffsets deletes the offsets of deleted topics in every group that has some. For the argument
// topics, see group.DeleteTopicOffsets. It returns the number of deleted offsets once the deletions are durable.
// If a topic returns with the same id, the node puts its offsets back.
func (n *Node) DeleteTopicOffsets(topics map[string][16]byte) (offsets int, err error) {
	return n.topics.DeleteOffsets(topics)
}
