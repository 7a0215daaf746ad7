package group

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
)

// moveGrace is how long a group's retention check is postponed while the group moves between kcoord and the broker, or needs a cure.
const moveGrace = time.Minute

// checkPatience is how long the machine waits for the caller to send back a Check effect as a request. After that time the
// machine emits the Check again, in case the group could not be loaded. The wait must not be too short, or the second Check would
// try to load a group that the first one has deleted. Such a load is slow, because it must first copy all recent records of the
// shard's log to the key table.
const checkPatience = 30 * time.Second

// Check is a request to delete the expired offsets of a group. If the group itself has expired, it is deleted too. The response
// is a Checked. Machine also returns a Check as an effect, when it is time to check a group that is not in memory.
type Check struct{ Group string }

// Checked is the response to Check.
type Checked struct{}

// Entity implements Request.
func (r Check) Entity() (string, bool) { return r.Group, true }

func (m *Machine) check(e *entry, out *output) {
	m.expire(e, out)
	m.history.remember(e, Check{}, out)
}

// expire deletes the expired offsets of a group. If the group then has neither offsets nor members, it is deleted, too
// (KIP-211). Otherwise expire sets the time of the next check.
func (m *Machine) expire(e *entry, out *output) {
	m.expiry.Cancel(&e.check)
	if e.members == nil {
		return // the group does not exist, is in quarantine or is not supported
	}
	if m.needsCure(e) || e.own.Move() != nil { // a moving group may only seem empty: kcoord removes the members when it gives a group back to the broker, and they join again
		m.checkBy(e, m.now.Add(moveGrace))
		return
	}
	hard := m.hard.Group(e.id)
	if hard == nil || hard.Offsets()+hard.Pending() == 0 {
		m.expireGroup(e, out)
		return
	}
	keep := hard.Pending() > 0 // the group is checked again when the marker arrives
	hard.EachOffset(func(topic string, partition int32, o state.Offset) {
		at, paused := m.cfg.expiresAt(e, o)
		if !at.After(m.now) {
			at = m.now.Add(m.env.Until(at, m.cfg.retentionOf(o)))
		}
		switch {
		case paused || isSubscribed(e.members, topic) || hard.HasPending(topic, partition):
			keep = true
		case at.After(m.now):
			keep = true
			m.checkBy(e, at)
		default:
			m.counts.OffsetsExpired += int64(m.deleteOffset(hard, topic, partition, out))
		}
	})
	if !keep {
		m.expireGroup(e, out)
	}
}

// expiresAt returns when an offset expires. If the commit has set an expiry time (versions 2 to 4 of OffsetCommit), that time
// applies. Otherwise the offset expires after the retention time. paused is true if none of the group's offsets may expire now.
func (c *Config) expiresAt(e *entry, o state.Offset) (at time.Time, paused bool) {
	start, paused := e.members.RetentionStart(o.Committed)
	// Nothing in a consumer group expires while consumer groups are turned off. During that time a downgrade may be deleting the
	// group's records bit by bit, so the group's subscriptions may be incomplete.
	paused = paused || e.members.Kind() == kindConsumer && !c.Consumer.Enabled
	if !o.Expires.IsZero() {
		return o.Expires, paused
	}
	return start.Add(c.Retention), paused
}

func (c *Config) retentionOf(o state.Offset) time.Duration {
	if !o.Expires.IsZero() {
		return o.Expires.Sub(o.Committed)
	}
	return c.Retention
}

// expireGroup deletes a group that has neither offsets nor members. Unlike Kafka, it keeps the group while a new member has
// received its member id but has not joined with it yet. Otherwise that id would become invalid.
func (m *Machine) expireGroup(e *entry, out *output) {
	if e.members.Idle() {
		m.deleteGroup(e, out)
		m.counts.GroupsExpired++
	}
}

// checkFirst checks the group whose retention check is the most overdue. It runs only as part of the periodic retention check.
// So, as in Kafka, nothing expires between two periodic checks.
func (m *Machine) checkFirst(out *output) {
	e := m.expiry.First().Of
	if e.InMemory {
		m.revive(e)
		m.check(e, out)
		return
	}
	m.expiry.Delegate(&e.check, m.now)
	m.expiry.Set(&e.check, m.now.Add(checkPatience))
	out.Effect(Check{e.id})
}

// checkBy makes sure that a group is checked at the given time or earlier.
func (m *Machine) checkBy(e *entry, at time.Time) {
	if e.isSupported() && (!e.check.Set() || at.Before(e.check.When())) {
		m.expiry.Set(&e.check, at)
	}
}

// checkSoon makes the next retention check include a group.
func (m *Machine) checkSoon(e *entry) { m.checkBy(e, m.now) }

// checkCommitted makes sure that a group is checked when a newly committed offset expires.
func (m *Machine) checkCommitted(e *entry, committed, expires time.Time) {
	if e.members != nil {
		at, _ := m.cfg.expiresAt(e, state.Offset{Committed: committed, Expires: expires})
		m.checkBy(e, at)
	}
}
