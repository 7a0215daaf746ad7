// Package entity names groups, transactional ids and partitions. It also has plain types for a group's members and offsets.
package entity

// Kind tells groups from transactional ids. Its values are the key types of FindCoordinator.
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

// Entity makes the types that embed a Name requests of both machines.
func (n Name) Entity() (id string, one bool) { return n.ID, true }

// Topic returns Kafka's internal topic for the names of a kind. Its leaders coordinate them.
func Topic(k Kind) string {
	if k == Txn {
		return "__transaction_state"
	}
	return "__consumer_offsets"
}
