package coordinator

import "github.com/kcoord/kcoord/coordinator/internal/topicids"

// Topics gives access to the topics of the cluster.
type Topics = topicids.Topics

// DeleteTopicOffsets deletes the offsets of deleted topics in every group that has some. For the argument
// topics, see setaside.Remove. It returns the number of deleted offsets once the deletions are durable.
// If a topic returns with the same id, the node puts its offsets back.
func (n *Node) DeleteTopicOffsets(topics map[string][16]byte) (offsets int, err error) {
	return n.topics.DeleteOffsets(topics)
}
