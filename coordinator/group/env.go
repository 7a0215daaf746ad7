package group

import (
	"io"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// Env contains the surroundings of a Machine. The results of its functions are inputs of the state machine, like the current time.
// No function may block. Only Rand is required: without another field, the machine behaves as if it were alone, knew no topics,
// and had a sound disk and clock.
type Env struct {
	// Rand is the source of member ids.
	Rand io.Reader
	// MemberBytes returns the sum of Machine.MemberBytes for all machines that share the limit Config.MaxMemberBytes.
	MemberBytes func() int
	// Catalog returns the cluster's topics, or nil while they are not known.
	Catalog func() *Catalog
	// TopicID returns the id of a topic, or zero for an unknown topic. It serves the offsets whose records have no topic id.
	TopicID func(topic string) [16]byte
	// AreBrokersSilent reports whether all brokers have stopped answering. The machine then withholds the committed offsets from
	// consumers.
	AreBrokersSilent func() bool
	// WasRestored reports whether a restore, a recovery or a downgrade has ever removed records. If so, consumer groups skip the
	// epochs that the removed records may have used, so that stale commits are refused. Classic groups need not skip generations,
	// because their members get new random ids.
	WasRestored func() bool
	// SessionGrace returns how much extra time the members of a newly loaded group get for their first heartbeat.
	SessionGrace func() time.Duration
	// Until returns how long to wait until a retention time has certainly passed. The argument end is the date on which the
	// retention time ends. If the wall clock has jumped, the wait can last beyond that date.
	Until func(end time.Time, retention time.Duration) time.Duration
	// IsDiskShort reports whether history events must omit the metadata of offsets, so that a deletion frees more space than its
	// event takes.
	IsDiskShort func() bool
	// IsDiskBlocked reports whether the disk is so full that heartbeats may only renew sessions.
	IsDiskBlocked func() bool
	// ReadSamples decodes the record with a group's recent samples (see SamplesPrefix). Without it, the machine does not know after
	// a restart how far a group's offsets usually advance.
	ReadSamples func(value []byte) []history.Event
	// Changed is called when a group's committed offsets or its type change. Between two Copy requests for a group, the machine
	// calls it at most twice: for the first change, and for the first reset or deletion of offsets. The argument isUrgent is true
	// for a reset or deletion. Changed is called during the step, so the change may not be durable yet.
	Changed func(id string, isUrgent bool)
}

// withDefaults fills in the functions that are missing, except ReadSamples.
func (e Env) withDefaults(m *Machine) Env {
	if e.MemberBytes == nil {
		e.MemberBytes = m.MemberBytes
	}
	if e.Catalog == nil {
		e.Catalog = func() *Catalog { return nil }
	}
	if e.TopicID == nil {
		e.TopicID = func(string) (unknown [16]byte) { return unknown }
	}
	if e.SessionGrace == nil {
		e.SessionGrace = func() time.Duration { return 0 }
	}
	if e.Until == nil {
		e.Until = func(end time.Time, _ time.Duration) time.Duration { return end.Sub(m.now) }
	}
	if e.Changed == nil {
		e.Changed = func(string, bool) {}
	}
	for _, is := range []*func() bool{&e.AreBrokersSilent, &e.WasRestored, &e.IsDiskShort, &e.IsDiskBlocked} {
		if *is == nil {
			*is = func() bool { return false }
		}
	}
	return e
}
