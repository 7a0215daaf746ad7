package consumer

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/internal/assignor"
	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/timerheap"
	"github.com/kcoord/kcoord/groupmeta"
)

// Epochs with a special meaning in a heartbeat.
const (
	joinEpoch        = 0
	leaveEpoch       = -1
	staticLeaveEpoch = -2 // the static member will return, and keeps its partitions (KIP-345)
)

// info contains a member's subscription and what is known about its client. Its topics are sorted and distinct.
type info = groupmeta.ConsumerGroupMemberMetadataValue

// member is a member of a group. Its slices and maps are replaced and never changed, so a Job can share them.
type member struct {
	id string

	// These fields mirror the member's records.
	info       info
	target     assignor.Assignment
	targetTags groupmeta.UnknownTags
	hasTarget  bool // a record stores the member's target
	current

	restored      bool      // the member has been silent since the load, or since RestartTimers
	isMisled      bool      // Drain has sent an empty assignment, so the next reply must contain the real one
	revokingSince time.Time // zero unless the member has partitions outside its target
	session       timerheap.Timer[Event]
	deadline      timerheap.Timer[Event] // for giving up partitions; for a classic member, for its next join or sync
}

func newMember(id string) *member {
	return &member{id: id, info: info{RebalanceTimeoutMs: -1, SubscribedTopicRegex: groupmeta.Some("")}, current: current{previous: -1}}
}

func (mb *member) isClassic() bool { return mb.info.ClassicMemberMetadata != nil }

// isReplaceable reports whether a new client may take over the instance id of a static member.
func (mb *member) isReplaceable() bool { return mb.isClassic() || mb.epoch == staticLeaveEpoch }

func (mb *member) regex() string { return mb.info.SubscribedTopicRegex.String }

func (mb *member) isSettled(targetEpoch int32) bool {
	return mb.state == settled && mb.epoch == targetEpoch
}

// newMemberID returns a random id in the format of Kafka's Uuid.
func (g *Group) newMemberID() string {
	var u [16]byte
	if _, err := io.ReadFull(g.s.Rand, u[:]); err != nil {
		panic(fmt.Sprintf("no randomness for member ids: %v", err))
	}
	u[0] &= 0x7f // an id that starts with "-" would look like a flag
	return base64.RawURLEncoding.EncodeToString(u[:])
}

// find returns the member that sent a request. If another member has taken over the instance id, the sender is fenced.
func (g *Group) find(id string, instance *string) (*member, *Failure) {
	if instance == nil {
		if mb := g.members[id]; mb != nil {
			return mb, nil
		}
		return nil, fail(unknownMemberID, "Member %s is not a member of group %s.", id, g.id)
	}
	switch mb := g.statics[*instance]; {
	case mb == nil:
		return nil, fail(unknownMemberID, "Instance id %s is unknown.", *instance)
	case mb.id != id:
		return nil, fail(fencedInstanceID, "Static member %s with instance id %s was fenced by member %s.", id, *instance, mb.id)
	default:
		return mb, nil
	}
}

// static returns the member with an instance id, or nil.
func (g *Group) static(instance *string) *member {
	if instance == nil {
		return nil
	}
	return g.statics[*instance]
}

// checkRoom applies group.consumer.max.size.
func (g *Group) checkRoom(id string, instance *string) *Failure {
	if size := g.s.Config.MaxSize; len(g.members) >= size && g.members[id] == nil && g.static(instance) == nil {
		return fail(groupMaxSizeReached, "The consumer group has reached its maximum capacity of %d members.", size)
	}
	return nil
}

// checkInfo checks whether a member may get this id and info. Both must fit in the member's records and in the node's memory. The
// member need not be in the group yet.
func (g *Group) checkInfo(mb *member, id string, next *info) *Failure {
	value, err := next.AppendTo(nil, 0)
	if err != nil || len(value) > g.s.MaxBatchBytes || state.TooLong(id) || hasLongString(next) {
		return &Failure{Code: unknownServerError}
	}
	growth := infoBytes(id, next)
	if g.members[mb.id] == mb {
		growth -= infoBytes(mb.id, &mb.info)
	}
	return g.s.checkGrowth(kind.Refusal{Group: g.id, Client: kind.Client{ID: next.ClientID, Host: next.ClientHost}, Bytes: growth}, 1)
}

// checkGrowth checks whether the node has memory for r.Bytes more bytes. The argument members is the number of members that need
// these bytes together. If memory is short, checkGrowth emits r as an effect and returns a failure.
func (s *Step) checkGrowth(r kind.Refusal, members int) *Failure {
	r.Used = s.UsedMemberBytes()
	if kind.Exceeds(r, members, s.MaxMemberBytes) {
		s.Out.Effect(r)
		return fail(coordinatorNotAvailable, "The members of all groups have reached group.members.max.bytes.")
	}
	return nil
}

// hasLongString reports whether a string is too long for a key, or for the record of a classic group.
func hasLongString(in *info) bool {
	texts := []string{in.InstanceID.String, in.RackID.String, in.ClientID, in.ClientHost, in.SubscribedTopicRegex.String}
	return slices.ContainsFunc(texts, state.TooLong) || slices.ContainsFunc(in.SubscribedTopicNames, state.TooLong) ||
		slices.ContainsFunc(protocolsOf(in), func(p groupmeta.ClassicProtocol) bool { return state.TooLong(p.Name) })
}

// protocolsOf returns the protocols of a classic member, the preferred one first. For other members it returns nil.
func protocolsOf(in *info) []groupmeta.ClassicProtocol {
	if in.ClassicMemberMetadata == nil {
		return nil
	}
	return in.ClassicMemberMetadata.SupportedProtocols
}

func sameInfo(a, b *info) bool {
	x, y := a.ClassicMemberMetadata, b.ClassicMemberMetadata
	return a.InstanceID == b.InstanceID && a.RackID == b.RackID && a.ClientID == b.ClientID && a.ClientHost == b.ClientHost &&
		a.SubscribedTopicRegex == b.SubscribedTopicRegex && a.RebalanceTimeoutMs == b.RebalanceTimeoutMs &&
		a.ServerAssignor == b.ServerAssignor && sameNames(a.SubscribedTopicNames, b.SubscribedTopicNames) &&
		(x == nil) == (y == nil) && (x == nil || x.SessionTimeoutMs == y.SessionTimeoutMs) &&
		slices.EqualFunc(protocolsOf(a), protocolsOf(b), func(p, q groupmeta.ClassicProtocol) bool {
			return p.Name == q.Name && bytes.Equal(p.Metadata, q.Metadata)
		})
}

// sameNames compares two lists. It takes constant time if they share their memory, as after a heartbeat that has not changed the
// subscription.
func sameNames(a, b []string) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(a, b))
}

// sortedSet returns a sorted copy of the names, without duplicates.
func sortedSet(names []string) []string {
	return slices.Clone(slices.Compact(slices.Sorted(slices.Values(names))))
}

// subscription is like sortedSet, but it stops once the names are too large for a record, because checkInfo refuses them anyway.
// Sorting a million names would block the shard for seconds.
func subscription(names []string, maxBytes int) []string {
	set, size := map[string]bool{}, 0
	for _, name := range names {
		if !set[name] {
			set[name], size = true, size+1+len(name)
		}
		if size > maxBytes {
			return slices.Collect(maps.Keys(set))
		}
	}
	return slices.Clone(slices.Sorted(maps.Keys(set)))
}

// subscribes reports whether a member subscribes to a topic, by its name or by a regular expression.
func (g *Group) subscribes(mb *member, topic string) bool {
	_, is := slices.BinarySearch(mb.info.SubscribedTopicNames, topic)
	if !is {
		_, is = slices.BinarySearch(g.resolved[mb.regex()], topic)
	}
	return is
}
