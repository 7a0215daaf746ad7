// Package entity names groups, transactional ids and partitions. It also has plain types for a group's members and offsets.
package entity

// Kind says whether an entity is a group or a transactional id. Its values are the key types of FindCoordinator.
type Kind int8

// The kinds.
const (
	Group Kind = iota
	Txn
)

func (k Kind) String() string {
	if k == Txn {
		return "transactional id"
	}
	return "group"
}

// Name is a group or a transactional id.
type Name struct {
	Kind Kind
	ID   string
}

// Entity returns n.ID. The state machines of groups and of transactional ids require this method of their requests. So a type
// that embeds a Name can be a request to both.
func (n Name) Entity() (id string, one bool) { return n.ID, true }

// Topic returns Kafka's internal topic for groups or for transactional ids. The leaders of its partitions are the coordinators.
func Topic(k Kind) string {
	if k == Txn {
		return "__transaction_state"
	}
	return "__consumer_offsets"
}
