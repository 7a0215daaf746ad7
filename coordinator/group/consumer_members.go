package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/classic"
	"github.com/kcoord/kcoord/coordinator/group/internal/consumer"
	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/machine"
)

// consumerMembers implements members for consumer groups.
type consumerMembers struct {
	*consumer.Group
	m *Machine
}

// consumer returns the members as a consumer group, or nil if they are of another kind or not in memory.
func (e *entry) consumer() *consumer.Group {
	if c, is := e.members.(*consumerMembers); is {
		return c.Group
	}
	return nil
}

func (*consumerMembers) Kind() groupKind { return kindConsumer }

// isOff reports whether the group has members while consumer groups are turned off. Its classic members must then retry their
// requests.
func (c *consumerMembers) isOff() bool { return !c.m.cfg.Consumer.Enabled && !c.Empty() }

func (c *consumerMembers) Join(tok machine.Token, r Join, out *output) {
	if c.isOff() {
		out.Reply(tok, refuseJoin(r, coordinatorNotAvailable))
		return
	}
	out.Reply(tok, c.ClassicJoin(r.JoinGroupRequest, kind.Client(r.Client), r.MemberIDRequired))
}

func (c *consumerMembers) Sync(tok machine.Token, r Sync, out *output) {
	if c.isOff() {
		out.Reply(tok, refuseSync(r, coordinatorNotAvailable))
		return
	}
	out.Reply(tok, c.ClassicSync(r.SyncGroupRequest))
}

func (c *consumerMembers) Heartbeat(r Heartbeat) *kmsg.HeartbeatResponse {
	if c.isOff() {
		return refuseHeartbeat(r, coordinatorNotAvailable)
	}
	return c.ClassicHeartbeat(r.HeartbeatRequest)
}

func (c *consumerMembers) Leave(r Leave) *kmsg.LeaveGroupResponse {
	if c.isOff() {
		return refuseLeave(r, coordinatorNotAvailable)
	}
	return c.ClassicLeave(r.LeaveGroupRequest)
}

func (*consumerMembers) Committed(string) {} // only heartbeats renew a session

func (c *consumerMembers) Subscribes(topic string) (is, known bool) {
	return c.Group.Subscribes(topic), true
}

func (c *consumerMembers) Observe() Observed {
	o, description := c.Group.Observe()
	return Observed{DescribeGroupsResponseGroup: description, Generation: o.Epoch, Rebalance: Rebalance(c.LatestRebalance()), Consumer: o}
}

// consumerHeartbeat handles a ConsumerGroupHeartbeat request. Package consumer does most of the work.
func (m *Machine) consumerHeartbeat(e *entry, req ConsumerHeartbeat, out *output) *ConsumerReply {
	r := consumer.Heartbeat{
		ConsumerGroupHeartbeatRequest: req.ConsumerGroupHeartbeatRequest, Client: kind.Client(req.Client), Settings: req.Settings, Reply: req.Reply,
		IsReadOnly: m.env.IsDiskBlocked(),
	}
	var reply *ConsumerReply
	failure := r.Check(&m.cfg.Consumer)
	switch g := e.consumer(); {
	case failure != nil:
	case g != nil:
		reply, failure = g.Heartbeat(r)
	case r.Joins() && e.isSupported():
		reply, failure = m.becomeConsumer(e, r, out)
	case !e.exists() && r.MemberEpoch > 0:
		failure = &consumer.Failure{Code: groupIDNotFound, Message: "Consumer group " + e.id + " not found."}
	default:
		failure = notConsumer(e)
	}
	if failure != nil {
		return failure.Reply()
	}
	return reply
}

func refuseConsumerHeartbeat(_ ConsumerHeartbeat, code int16) *ConsumerReply {
	return (&consumer.Failure{Code: code}).Reply()
}

// notConsumer returns the error for a group that does not exist or is of another kind.
func notConsumer(e *entry) *consumer.Failure {
	if !e.exists() {
		return &consumer.Failure{Code: groupIDNotFound, Message: "Group " + e.id + " not found."}
	}
	return &consumer.Failure{Code: groupIDNotFound, Message: "Group " + e.id + " is not a consumer group."}
}

func (m *Machine) resolveRegex(e *entry, r ResolveRegex, _ *output) Done {
	if g := e.consumer(); g != nil && m.cfg.Consumer.Enabled {
		g.Resolve(r.Topics, r.TooSlow, r.Version)
	}
	return Done{}
}

func (m *Machine) assigned(e *entry, r Assigned, _ *output) Done {
	if g := e.consumer(); g != nil && m.cfg.Consumer.Enabled {
		g.Assigned(r)
	}
	return Done{}
}

// ignore returns a Done for a refused request. It drops the error code, because Done has no field for one.
func ignore[Req any](Req, int16) Done { return Done{} }

func (m *Machine) consumerDescribe(e *entry, r ConsumerDescribe, _ *output) *kmsg.ConsumerGroupDescribeResponseGroup {
	var resp *kmsg.ConsumerGroupDescribeResponseGroup
	var failure *consumer.Failure
	switch g := e.consumer(); {
	case r.Group == "":
		return refuseConsumerDescribe(r, invalidGroupID)
	case g == nil:
		failure = notConsumer(e)
	default:
		resp, failure = g.Describe()
	}
	if failure != nil {
		resp = refuseConsumerDescribe(r, failure.Code)
		resp.ErrorMessage = &failure.Message
	}
	return resp
}

func refuseConsumerDescribe(r ConsumerDescribe, code int16) *kmsg.ConsumerGroupDescribeResponseGroup {
	resp := kmsg.NewConsumerGroupDescribeResponseGroup()
	resp.Group, resp.ErrorCode = r.Group, code
	return &resp
}

// RevokingSince returns when the oldest pending revocation in the shard began, or the zero time if there is none. It visits every
// group, so it must not be called often. It must not be called while the machine handles a request or a timer.
func (m *Machine) RevokingSince() (oldest time.Time) {
	for e := range m.dir.Unsorted() {
		if g := e.consumer(); g != nil {
			if at := g.RevokingSince(); !at.IsZero() && (oldest.IsZero() || at.Before(oldest)) {
				oldest = at
			}
		}
	}
	return oldest
}

// fireConsumer fires the first timer of the consumer groups.
func (m *Machine) fireConsumer(out *output) {
	t := m.consumers.Timers.First()
	m.consumers.Timers.Cancel(t)
	e := m.dir.Find(t.Of.Group.ID())
	m.revive(e)
	if e.consumer() == t.Of.Group {
		t.Of.Group.Fire(t.Of)
		m.end(e, out)
		m.history.remember(e, nil, out)
	}
}

// thaw restarts the members' timers after consumer groups were turned on again. The members could not renew their sessions while
// consumer groups were off.
func (m *Machine) thaw() {
	m.mustThaw = false
	if m.consumers.Timers.Len() == 0 {
		return
	}
	for e := range m.dir.All() {
		if g := e.consumer(); g != nil {
			g.RestartTimers()
		}
	}
}

// endConsumerStep acts on the Report that a consumer group has filled in, and resets it.
func (m *Machine) endConsumerStep(e *entry, out *output) {
	report := m.consumers.Report
	m.consumers.Report, m.isUnlimited = consumer.Report{}, m.isUnlimited || report.Wrote
	m.counts.Evicted += report.TimedOut
	m.counts.ConsumerRebalances += report.Epochs
	for _, r := range report.Rebalanced {
		out.Effect(Rebalance(r))
	}
	if report.CheckExpiry {
		m.checkSoon(e)
	}
	if report.Downgrade != nil {
		discardRecords(out)
		m.deleteMembers(e, out)
		e.members = &classicMembers{classic.Adopt(&m.step, e.id, *report.Downgrade), &m.step}
	}
}

// becomeConsumer handles the first heartbeat of a group that is not a consumer group yet. If the group has classic
// members, they stay. If the heartbeat fails, the group remains as it is.
func (m *Machine) becomeConsumer(e *entry, r consumer.Heartbeat, out *output) (reply *ConsumerReply, failure *consumer.Failure) {
	m.writeTombstones(e, out)
	var g *consumer.Group
	old := e.classic()
	if old == nil || old.Empty() {
		g = consumer.New(&m.consumers, e.id)
	} else {
		roster := old.Roster()
		if hard := m.hard.Group(e.id); hard != nil && hard.Classic() != nil {
			roster.Written = hard.Classic().Members
		}
		g, failure = consumer.Upgrade(&m.consumers, e.id, old.ProtocolType(), roster)
	}
	if failure == nil {
		if reply, failure = g.Heartbeat(r); failure != nil {
			g.Close()
		}
	}
	if failure != nil {
		discardRecords(out)
		return nil, failure
	}
	if old != nil {
		old.RejoinParked(&m.step)
	}
	m.close(e)
	e.members = &consumerMembers{g, m}
	m.checkSoon(e)
	return reply, nil
}

func discardRecords(out *output) {
	clear(out.Records)
	out.Records = out.Records[:0]
}
