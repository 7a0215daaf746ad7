package group

import (
	"fmt"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/classic"
	"github.com/kcoord/kcoord/coordinator/group/internal/consumer"
	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
)

// Take stores the members and the committed offsets that a broker has for a group, in one step. The members keep their
// generation or epochs, and get new sessions. The response is a Taken.
type Take struct {
	Group   string
	Records *state.Group // from the broker's log; they must not change until the reply
	DryRun  bool
	By      history.Actor
}

// Taken is the response to Take.
type Taken struct {
	// Observed describes the group as the broker's records show it. They do not show whether a classic group is rebalancing.
	Observed
	Obstacle string // why kcoord cannot take over the group and has stored nothing; "" if there is no obstacle
	// NeedsMember means that kcoord accepts a transactional commit for the group only if the commit identifies a group member.
	NeedsMember bool
}

// Discard deletes kcoord's copy of a group's Kafka records, because the broker coordinates the group from now on. The response is
// a Done.
type Discard struct {
	Group string
	// By and Detail go into the history.
	By     history.Actor
	Detail string
}

// Entity implements Request.
func (r Take) Entity() (string, bool) { return r.Group, true }

// Entity implements Request.
func (r Discard) Entity() (string, bool) { return r.Group, true }

func (m *Machine) take(e *entry, r Take, out *output) Taken {
	var theirs entry
	theirs.learnKind(r.Records.OtherType())
	taken := Taken{Observed: describeError(e.id, none, ""), NeedsMember: m.cfg.legacy(e.id) == LegacyDenied}
	taken.State, taken.Type = "", kindNames[theirs.kind]
	switch {
	case e.Stored || e.members != nil:
		taken.Obstacle = "kcoord has a group with this name"
	case !theirs.isSupported():
		taken.Obstacle = fmt.Sprintf("it is a %s group, which stays at the broker", taken.Type)
	case r.Records.Quarantined() || theirs.kind == kindClassic && r.Records.OtherCount() > 0:
		taken.Obstacle = "the broker has written records that this release of kcoord cannot read"
	case theirs.kind == kindClassic:
		taken.Obstacle = m.cfg.classicObstacle(r.Records.Classic())
	}
	if taken.Obstacle != "" {
		return taken
	}

	var g members
	if theirs.kind == kindClassic {
		g = &classicMembers{classic.Load(&m.step, e.id, r.Records.Classic()), &m.step}
	} else {
		c := &consumerMembers{consumer.Load(&m.consumers, r.Records), m}
		g, taken.Obstacle = c, c.Obstacle(m.cfg.checkSession)
	}
	taken.Observed = g.Observe()
	taken.Type = kindNames[theirs.kind]
	if !g.Empty() && kind.Exceeds(Refusal{Bytes: g.MemberBytes(), Used: m.step.UsedMemberBytes()}, len(taken.Members), m.cfg.MaxMemberBytes) {
		taken.Obstacle = "its members do not fit in memory: raise group.members.max.bytes"
	}
	if taken.Obstacle == "" {
		taken.Obstacle = m.cfg.sizeObstacle(r.Records)
	}
	if taken.Obstacle == "" && m.wouldExpire(g, r.Records) {
		taken.Obstacle = "kcoord would delete its oldest offsets: raise offsets.retention.minutes to the broker's value"
	}
	if taken.Obstacle != "" || r.DryRun {
		g.Close()
		return taken
	}
	e.members = g
	m.writeTaken(e, r.Records, out)
	return taken
}

// classicObstacle returns why kcoord cannot take over the members in a broker's record of a classic group, or "". written may be
// nil.
func (c *Config) classicObstacle(written *state.Classic) string {
	if written == nil {
		return ""
	}
	if len(written.Members) > c.MaxSize {
		return fmt.Sprintf("it has %d members: raise group.max.size", len(written.Members))
	}
	for _, mb := range written.Members {
		if obstacle := c.checkSession(mb.ID, mb.SessionTimeout); obstacle != "" {
			return obstacle
		}
	}
	return ""
}

// sizeObstacle returns why the broker's records of a group are too large for kcoord, or "". Each record with members' metadata
// must fit into a record batch, because the group's next rebalance may write it again.
func (c *Config) sizeObstacle(records *state.Group) string {
	largest := 0
	measure := func(r state.Record) {
		key, value, _ := new(state.Codec).Append(nil, nil, &r)
		largest = max(largest, storage.BatchSize([]storage.Record{{Key: key, Value: value}}))
	}
	if written := records.Classic(); written != nil {
		measure(state.Record{Kind: state.KindGroup, Group: records.ID(), Classic: written})
	}
	records.Others(func(r state.Record) {
		if r.Type() == groupmeta.TypeConsumerGroupMemberMetadata { // the size limit does not apply to the other record types of a consumer group
			measure(r)
		}
	})
	switch {
	case largest > maxDeletion:
		return fmt.Sprintf("it has a record of %d bytes, and kcoord stores at most %d: leave it with the broker", largest, maxDeletion)
	case largest > c.maxBatch():
		return fmt.Sprintf("it has a record of %d bytes, and kcoord's limit is %d: make sure that max.message.bytes of __consumer_offsets allows the record, "+
			"and that kcoord's account has DescribeConfigs on that topic; then run kcoord config reload for each node", largest, c.maxBatch())
	}
	return ""
}

// checkSession returns why kcoord would refuse the session timeout in a member's next JoinGroup, or "" if it would accept it.
// Most clients stop after that error.
func (c *Config) checkSession(member string, timeout time.Duration) string {
	switch {
	case timeout < c.MinSessionTimeout:
		return fmt.Sprintf("member %q has a session timeout of %s: lower group.min.session.timeout.ms", member, timeout)
	case timeout > c.MaxSessionTimeout:
		return fmt.Sprintf("member %q has a session timeout of %s: raise group.max.session.timeout.ms", member, timeout)
	}
	return ""
}

// wouldExpire reports whether a group that kcoord takes over from the broker has an offset that kcoord would already have
// expired.
func (m *Machine) wouldExpire(g members, records *state.Group) (would bool) {
	records.EachOffset(func(topic string, _ int32, o state.Offset) {
		start, paused := g.RetentionStart(o.Committed)
		isOverdue := m.now.Sub(start)-m.cfg.Retention > m.cfg.RetentionCheckInterval
		would = would || isOverdue && !paused && o.Expires.IsZero() && !isSubscribed(g, topic)
	})
	return would
}

// writeTaken writes the records of a group that kcoord takes over from a broker. Offsets keep their commit times, so they expire
// when they would have at the broker.
func (m *Machine) writeTaken(e *entry, records *state.Group, out *output) {
	if g := e.consumer(); g != nil {
		g.Arrive(records)
	} else if written := records.Classic(); written != nil {
		out.Record(state.Record{Kind: state.KindGroup, Group: e.id, Classic: written})
	}
	records.EachOffset(func(topic string, partition int32, o state.Offset) {
		o.At = 0
		out.Record(state.Record{Kind: state.KindOffset, Group: e.id, Topic: topic, Partition: partition, Offset: o})
	})
	m.isUnlimited = true
	m.checkSoon(e)
}

func refuseTake(r Take, code int16) Taken {
	return Taken{Observed: describeError(r.Group, code, ""), Obstacle: "kcoord has records of it that cannot be read"}
}

func (m *Machine) discard(e *entry, _ Discard, out *output) Done {
	if g := m.hard.Group(e.id); g != nil {
		g.EachPartition(func(topic string, partition int32) { m.deleteOffset(g, topic, partition, out) })
	}
	e.dropSetAside(out)
	m.deleteGroup(e, out)
	m.isUnlimited = true
	return Done{}
}
