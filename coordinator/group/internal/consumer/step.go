package consumer

import (
	"io"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/timerheap"
)

// Output receives the records and effects that a group produces. An effect is a Job or a kind.Refusal.
type Output interface {
	Record(state.Record)
	Effect(any)
}

// Step contains what the consumer groups of a shard need during a step, which is one call of the state machine.
type Step struct {
	Now            time.Time
	Config         Config
	MaxClassicSize int // group.max.size
	MaxMemberBytes int // group.members.max.bytes; 0: no limit
	MaxBatchBytes  int // limits each record of a member
	Timers         timerheap.Heap[Event]
	Rand           io.Reader // source of randomness for member ids
	Out            Output
	// Catalog returns the cluster's topics, or nil. The result may change even while the state machine handles one request.
	Catalog func() *Catalog
	// UsedMemberBytes returns how many bytes of memory all group members on this node took before the current call of the state
	// machine.
	UsedMemberBytes func() int
	// WasRestored reports whether a restore, a recovery or a downgrade has ever removed records from the log.
	WasRestored func() bool
	// OffsetWaits reports whether kcoord currently withholds a partition's offset from a group's consumers.
	OffsetWaits func(group, topic string, topicID [16]byte, partition int32) bool
	// SessionGrace is extra time by which RestartTimers extends each session that it starts.
	SessionGrace time.Duration

	// IsDraining is true while kcoord removes the members to give the group back to the broker. The group does not become a
	// classic group meanwhile, so that its members keep their epochs.
	IsDraining bool

	Report
}

// Report tells the state machine what happened while a group handled a request or a timer. The group sets the fields, and the
// machine resets them.
type Report struct {
	Rebalanced  []kind.Rebalance // rebalances that ended
	Wrote       bool
	Epochs      int64 // how often the group epoch grew
	TimedOut    int64 // members that were removed because they were silent or late
	CheckExpiry bool  // offsets or the group itself may have expired
	// Downgrade is set if a classic group must take over the members. The state machine then discards the records of the current
	// call, and deletes the consumer group.
	Downgrade *kind.Roster
}

// Event describes a timer. When it fires, the member is removed.
type Event struct {
	Group  *Group
	member *member
	cause  kind.Cause
}
