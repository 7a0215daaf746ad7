// Package setaside has the requests and the stored form for the offsets of topics that seem deleted.
//
// No answer of a broker proves a deletion: a broker can omit a topic for any length of time, or show an outdated id. So the
// step that deletes a group's offsets of such a topic also copies them into a private record of the group. Lists of offsets
// leave the copies out. If the topic returns with the same id, the offsets are put back. Package topicids says what a fetch of
// that topic gets meanwhile.
//
// A partition with a pending offset keeps its records, because its transaction may still commit. The group hides these
// offsets while the topic is absent. They are set aside soon after the transaction, or when a new topic needs the name.
//
// The private record expires no earlier than its offsets would have. It is deleted sooner if somebody deletes the group or
// gives it back to the broker. While the record exists, kcoord owns the group. So kcoord need not look up the owner when the
// topic returns.
//
// # Stored form
//
// The label is "setaside.", the 16 bytes of the topic id, and the topic's name. The value is a Record in JSON.
package setaside

import (
	"encoding/json"
	"strings"
	"time"
)

// Topic identifies a topic, and distinguishes it from other topics of the same name.
type Topic struct {
	Name string
	ID   [16]byte
}

// LabelPrefix begins the label of each private record (see package ownership) that holds set-aside offsets.
const LabelPrefix = "setaside."

// Label returns the label of the record that holds a group's set-aside offsets of this topic.
func (t Topic) Label() string { return LabelPrefix + string(t.ID[:]) + t.Name }

// ParseLabel is the reverse of Topic.Label. It returns false for the labels of other records.
func ParseLabel(label string) (t Topic, ok bool) {
	rest, ok := strings.CutPrefix(label, LabelPrefix)
	if !ok || len(rest) < len(t.ID) {
		return t, false
	}
	copy(t.ID[:], rest)
	t.Name = rest[len(t.ID):]
	return t, true
}

// Record has one group's offsets of one topic.
type Record struct {
	// Since is the start of the retention time, in Unix milliseconds.
	Since   int64            `json:"since"`
	Offsets map[int32]Offset `json:"offsets"` // by partition
}

// Offset is a committed offset.
type Offset struct {
	Offset      int64  `json:"offset"`
	LeaderEpoch int32  `json:"epoch"`
	Metadata    []byte `json:"metadata,omitempty"` // it need not be UTF-8
	Expires     int64  `json:"expires,omitempty"`  // in Unix milliseconds, if the commit had its own retention time
}

// Encode returns the stored form.
func (r Record) Encode() []byte {
	value, _ := json.Marshal(r) // cannot fail for these types
	return value
}

// Decode is the reverse of Encode. A missing or unreadable value has no offsets.
func Decode(value []byte) Record {
	var r Record
	if json.Unmarshal(value, &r) != nil || r.Offsets == nil {
		return Record{Offsets: map[int32]Offset{}}
	}
	return r
}

// Remove deletes a group's offsets of deleted topics, and keeps a hidden copy in case a topic returns. The response is a Result.
type Remove struct {
	Group string
	// Topics maps the name of each deleted topic to the id of a new topic with the same name, or to zero if there is none. The
	// new topic's offsets stay.
	Topics map[string][16]byte
	// Until maps some topic names to a cutoff time. Offsets without a topic id stay if they were committed after the cutoff.
	Until map[string]time.Time
	// OldIDs maps each topic that seems deleted to the id that it had. The offsets of a topic without an id are not set aside,
	// because kcoord could not recognize that topic if it returned. These offsets remain only in the history.
	OldIDs map[string][16]byte
}

// PutBack restores a group's set-aside offsets of topics that have returned. It keeps any offset that was committed in the
// meantime. The response is a Result.
type PutBack struct {
	Group  string
	Topics []Topic
}

// Expire deletes a group's records whose retention time is over. The response is a Result.
type Expire struct{ Group string }

// ExpiryInterval is the time between two Expire requests for a group.
const ExpiryInterval = time.Hour

// Result says how many offsets a request has removed or put back.
type Result struct {
	Offsets int
	// HasPending means that the request has left out partitions, because an open transaction has offsets for them.
	HasPending bool
}

// Entity implements group.Request.
func (r Remove) Entity() (string, bool) { return r.Group, true }

// Entity implements group.Request.
func (r PutBack) Entity() (string, bool) { return r.Group, true }

// Entity implements group.Request.
func (r Expire) Entity() (string, bool) { return r.Group, true }
