package coordinator

import (
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/topicids"
)

// Topics gives access to the topics of the cluster.
type Topics = topicids.Topics

// DeleteTopicOffsets deletes the offsets of deleted topics in every group that has some. For the argument
// topics, see setaside.Remove. It returns the number of deleted offsets once the deletions are durable.
// If a topic returns with the same id, the node puts its offsets back.
func (n *Node) DeleteTopicOffsets(topics map[string][16]byte) (offsets int, err error) {
	return n.topics.DeleteOffsets(topics)
}

// VerifyTopics asks the brokers whether the topics of a request's fetches still have the same ids. Put the result into each fetch
// before you pass it to Group. Otherwise each group waits for its own question.
func (n *Node) VerifyTopics(fetches []group.Fetch) group.VerifiedTopics {
	return n.topics.VerifyTogether(fetches)
}
