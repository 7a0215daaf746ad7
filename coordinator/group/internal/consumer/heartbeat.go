package consumer

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/topicregex"
)

// Heartbeat is a ConsumerGroupHeartbeat request.
type Heartbeat struct {
	*kmsg.ConsumerGroupHeartbeatRequest
	kind.Client
	Settings *Settings // all settings of this group; nil if the node's settings apply
	Reply    *Reply    // zeroed memory for the response; nil: allocate it
	// IsReadOnly means that no record can be written. The member then keeps its epoch and its assignment.
	IsReadOnly bool
}

// Joins reports whether the member joins the group, or joins it again.
func (r Heartbeat) Joins() bool { return r.MemberEpoch == joinEpoch }

// Reply is the response to a Heartbeat.
type Reply struct {
	kmsg.ConsumerGroupHeartbeatResponse
	// Resolve lists regular expressions of the group. The caller matches them against the topics that the member may describe,
	// and sends the result to the group. If no result arrives, a later reply lists the expressions again.
	Resolve []string

	memberID string // the response's MemberID points to this field, which saves an allocation
}

// reply leaves out the member id if librdkafka would misread it. An epoch is that large if release 0.8.0 has chosen it, or if the
// group has counted that far. Version 0 always gets the id, because only later versions choose their own.
func (r Heartbeat) reply(memberID string, epoch int32) *Reply {
	reply := r.Reply
	if reply == nil {
		reply = &Reply{}
	}
	reply.memberID, reply.MemberEpoch = memberID, epoch
	if epoch < firstLargeEpoch || r.Version == 0 {
		reply.MemberID = &reply.memberID
	}
	return reply
}

// Check validates the fields of a request, in the same order as Kafka.
func (r Heartbeat) Check(cfg *Config) *Failure {
	isBlank := func(s *string) bool {
		return s != nil && !strings.ContainsFunc(*s, func(r rune) bool { return r > ' ' })
	}
	switch {
	case !cfg.Enabled:
		return &Failure{Code: coordinatorLoadInProgress}
	case (r.Version >= 1 || r.MemberEpoch > 0 || r.MemberEpoch == leaveEpoch) && isBlank(&r.MemberID):
		return fail(invalidRequest, "MemberId can't be empty.")
	case isBlank(&r.Group):
		return fail(invalidRequest, "GroupId can't be empty.")
	case isBlank(r.InstanceID):
		return fail(invalidRequest, "InstanceId can't be empty.")
	case isBlank(r.RackID):
		return fail(invalidRequest, "RackId can't be empty.")
	case r.Joins() && r.RebalanceTimeoutMillis == -1:
		return fail(invalidRequest, "RebalanceTimeoutMs must be provided in first request.")
	case r.Joins() && (r.Topics == nil || len(r.Topics) > 0):
		return fail(invalidRequest, "TopicPartitions must be empty when (re-)joining.")
	case r.Joins() && r.SubscribedTopicNames == nil && r.SubscribedTopicRegex == nil:
		return fail(invalidRequest, "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	case r.MemberEpoch == staticLeaveEpoch && r.InstanceID == nil:
		return fail(invalidRequest, "InstanceId can't be null.")
	case r.MemberEpoch < staticLeaveEpoch:
		return fail(invalidRequest, "MemberEpoch is invalid.")
	case r.ServerAssignor != nil && !slices.Contains(cfg.Assignors, *r.ServerAssignor):
		return fail(unsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: %s.", *r.ServerAssignor, strings.Join(cfg.Assignors, ", "))
	case state.TooLong(r.Group):
		return fail(invalidGroupID, "The group id is longer than %d bytes.", state.MaxString)
	}
	return nil
}

// soon is a short heartbeat interval. Members get it while a Job computes their assignment, or while the assignment waits for the
// metadata of topics.
const soon = 250 * time.Millisecond

// Heartbeat handles a request that has passed Check. A failed heartbeat changes nothing, except that it may renew a session.
func (g *Group) Heartbeat(r Heartbeat) (*Reply, *Failure) {
	if r.MemberEpoch < 0 {
		return g.leave(r)
	}
	id := r.MemberID
	if id == "" {
		id = g.newMemberID()
	}
	mb, failure := g.sender(r, id)
	if failure != nil {
		return nil, failure
	}
	next := r.applyTo(mb.info, g.s.MaxBatchBytes)
	if failure := g.checkSpeed(next.SubscribedTopicRegex.String); failure != nil {
		return nil, failure
	}
	replaces := r.Joins() && g.static(r.InstanceID) != nil && mb.isReplaceable()
	isChanged := replaces || g.members[id] != mb || !sameInfo(&mb.info, &next)
	if isChanged {
		if failure := g.checkChange(mb, id, next); failure != nil {
			return nil, failure
		}
	}
	if !mb.state.isKnown() && (r.Topics == nil || len(r.Topics) > 0) {
		return nil, fail(fencedMemberEpoch, "The consumer group member is in a unknown state. The member must abandon all its partitions and rejoin.")
	}
	if r.IsReadOnly && (isChanged || r.Joins() || mb.state == unrevoked && r.Topics != nil) {
		if !r.Joins() {
			g.renewSession(mb)
		}
		return nil, &Failure{Code: coordinatorLoadInProgress} // the changes cannot be stored now; only an error makes the client send them again
	}

	cat, resubscribed := g.catalog(), false
	g.useSettings(r.Settings)
	if g.Empty() {
		g.skipUsedEpochs()
	}
	if replaces {
		g.replace(cat, mb, id)
	}
	if isChanged {
		resubscribed = g.update(cat, mb, next)
	}
	if r.Joins() {
		g.withhold(cat, mb)
	}
	reassigned := false
	if !r.IsReadOnly {
		g.updateTarget(cat)
		reassigned = g.reconcile(cat, mb, r.Topics, resubscribed)
		g.finish()
	}
	g.renewSession(mb)

	reply := r.reply(id, mb.epoch)
	interval := g.effective().HeartbeatInterval
	if g.State() == assigning && (g.job != nil || cat == nil) {
		interval = min(interval, soon)
	}
	reply.HeartbeatIntervalMillis, reply.Resolve = int32(interval.Milliseconds()), g.dueRegexes(cat)
	// After an error, a client sends all fields again. Such a client may have missed a reply, so it gets its assignment again.
	isFull := r.RebalanceTimeoutMillis != -1 && (r.SubscribedTopicNames != nil || r.SubscribedTopicRegex != nil) && r.Topics != nil
	if isFull || reassigned || mb.isMisled {
		mb.isMisled = false
		reply.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
		for topic, part := range mb.assigned.byTopic() {
			reply.Assignment.Topics = append(reply.Assignment.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: topic, Partitions: part.numbers()})
		}
	}
	return reply, nil
}

// sender returns the member that sent a heartbeat. For a join, this may be a member that is not in the group yet, or
// the static member that the sender replaces.
func (g *Group) sender(r Heartbeat, id string) (*member, *Failure) {
	if failure := g.checkRoom(id, r.InstanceID); failure != nil {
		return nil, failure
	}
	if r.Joins() {
		// A static member may join again with the member id that it already has. It does so after a lost reply, or after it was
		// fenced.
		if old := g.static(r.InstanceID); old != nil && old.id != id && !old.isReplaceable() {
			return nil, fail(unreleasedInstanceID, "Static member %s with instance id %s cannot join the group because the instance id is owned by %s member.", id, *r.InstanceID, old.id)
		}
		return g.joiner(id, r.InstanceID), nil
	}
	mb, failure := g.find(id, r.InstanceID)
	if failure != nil {
		return nil, failure
	}
	const fenced = "The consumer group member has a %s member epoch (%d) than the one known by the group coordinator (%d). The member must abandon all its partitions and rejoin."
	switch {
	case r.MemberEpoch == mb.epoch:
		return mb, nil
	case r.MemberEpoch > mb.epoch:
		return nil, fail(fencedMemberEpoch, fenced, "greater", r.MemberEpoch, mb.epoch)
	case r.MemberEpoch == mb.previous && claims(r.Topics).areWithin(mb.assigned):
		return mb, nil // the member has missed the reply with its new epoch
	}
	return nil, fail(fencedMemberEpoch, fenced, "smaller", r.MemberEpoch, mb.epoch)
}

// joiner returns the member with this instance id, or else the one with this id, or else a new one.
func (g *Group) joiner(id string, instance *string) *member {
	if mb := g.static(instance); mb != nil {
		return mb
	}
	if mb := g.members[id]; mb != nil {
		return mb
	}
	return newMember(id)
}

// applyTo returns a copy of a member's info, updated with the fields that are set in the request.
func (r Heartbeat) applyTo(in info, maxBytes int) info {
	set := func(field *groupmeta.NullString, value *string) {
		if value != nil {
			*field = groupmeta.Some(*value)
		}
	}
	set(&in.InstanceID, r.InstanceID)
	set(&in.RackID, r.RackID)
	set(&in.ServerAssignor, r.ServerAssignor)
	set(&in.SubscribedTopicRegex, r.SubscribedTopicRegex)
	if r.RebalanceTimeoutMillis != -1 {
		in.RebalanceTimeoutMs = r.RebalanceTimeoutMillis
	}
	if r.SubscribedTopicNames != nil && !sameNames(r.SubscribedTopicNames, in.SubscribedTopicNames) {
		in.SubscribedTopicNames = subscription(r.SubscribedTopicNames, maxBytes)
	}
	in.ClientID, in.ClientHost, in.ClassicMemberMetadata = r.Client.ID, r.Client.Host, nil
	return in
}

// checkChange checks whether a member may get the given member id and info. It also checks that a new regular expression is
// valid.
func (g *Group) checkChange(mb *member, id string, next info) *Failure {
	if regex := next.SubscribedTopicRegex.String; regex != "" && g.patterns[regex] == 0 {
		if err := topicregex.Check(regex); err != nil {
			return &Failure{invalidRegularExpression, err.Error()}
		}
	}
	return g.checkInfo(mb, id, &next)
}

// replace gives a static member the id of its new client. The member keeps its partitions.
func (g *Group) replace(cat *Catalog, mb *member, id string) {
	if other := g.members[id]; other != nil && other != mb { // the client was in the group without this instance id
		g.deleteMember(other, "")
		g.deleteUnused(other.regex())
		g.raiseEpoch(cat, kind.MemberLeft, other)
	}
	g.deleteMember(mb, kind.Replaced)
	mb.id, mb.epoch, mb.previous = id, joinEpoch, joinEpoch
	g.putInfo(mb, &mb.info)
	g.putTarget(mb, mb.target)
	g.putCurrent(mb, mb.current)
}

// update stores a member's info, and raises the group epoch if the assignment depends on the change. It reports whether
// the subscription has changed. A new regular expression raises the epoch only when its topics are known.
func (g *Group) update(cat *Catalog, mb *member, next info) bool {
	isNew, preferred := g.members[mb.id] != mb, g.assignorName()
	if !isNew && sameInfo(&mb.info, &next) {
		return false
	}
	regex := next.SubscribedTopicRegex.String
	newNames, newRegex := !sameNames(mb.info.SubscribedTopicNames, next.SubscribedTopicNames), regex != mb.regex()
	_, isResolved := g.resolved[regex]
	g.putInfo(mb, &next)
	resubscribed := newNames || newRegex && (isResolved || regex == "")
	switch {
	case !resubscribed && preferred == g.assignorName():
	case isNew:
		g.raiseEpoch(cat, kind.MemberJoined, mb)
	case resubscribed:
		g.raiseEpoch(cat, subscriptionChanged, mb)
	default:
		g.raiseEpoch(cat, assignorChanged, mb)
	}
	return newNames || newRegex
}
