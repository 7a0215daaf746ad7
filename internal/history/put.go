package history

import "github.com/kcoord/kcoord/internal/entity"

// Record is a history record. A nil Value deletes it.
type Record struct{ Key, Value []byte }

// Put writes or deletes history records in one step. Both machines handle it without loading an entity, whoever owns the
// name, and even if the history is turned off. The name only selects the shard. The records must not change until the
// reply, which is nil. A Put without records waits until all earlier steps are durable.
type Put struct {
	entity.Name
	Records []Record
}

// Entity makes Put a request of both machines.
func (p Put) Entity() (id string, one bool) { return p.ID, false }

// Written is an effect of both machines. It reports that the record of an exact event is durable.
type Written struct {
	Key
	Bytes int // of the key and the value; for a repeated event, by how much they have grown
}
