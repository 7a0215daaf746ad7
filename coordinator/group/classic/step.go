package classic

import (
	"cmp"
	"io"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
)

// Config contains the settings of classic groups.
type Config struct {
	InitialRebalanceDelay time.Duration // group.initial.rebalance.delay.ms
	MaxSize               int           // group.max.size
	MaxMemberBytes        int           // group.members.max.bytes; 0: no limit
	MaxBatchBytes         int           // max.message.bytes of __consumer_offsets; 0: Kafka's default
}

func (c *Config) maxBatch() int { return cmp.Or(c.MaxBatchBytes, machine.MaxBatch) }

// Output receives the records and replies that a group produces.
type Output interface {
	Record(state.Record)
	Reply(machine.Token, any)
}

// Step contains what a group needs during a step, which is one call of the state machine.
type Step struct {
	Now    time.Time
	Config Config
	Timers *Timers
	Rand   io.Reader // source of randomness for member ids
	Out    Output
	// UsedMemberBytes returns the sum of Group.MemberBytes for the whole node, as it was before the current call of the state
	// machine.
	UsedMemberBytes func() int
	// SessionGrace is extra time by which Load extends each session that it starts.
	SessionGrace time.Duration

	// The group sets the following fields, and the state machine resets them.

	Rebalanced  []Rebalance // rebalances that ended
	Refused     *Refusal    // nil if the node had enough memory
	TimedOut    int64       // members that were removed because they were silent, or late to join or to sync
	CheckExpiry bool        // offsets or the group itself may have expired
}
