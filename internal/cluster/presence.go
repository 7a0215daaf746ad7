package cluster

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The types of groups. Kafka describes each type with its own request.
const (
	ClassicGroup  = "classic" // includes a group that only has offsets
	ConsumerGroup = "consumer"
	StreamsGroup  = "streams"
	ShareGroup    = "share"
	// OtherGroup means that the group exists, but has none of the types that the look-up has tried. It may have members.
	OtherGroup = "other"
)

// Presence says whether a coordinator has a group, and with which members.
type Presence struct {
	Type         string // empty if the group is missing
	State        string
	ProtocolType string // set only for a classic group that has had members
	Epoch        int32  // set only for a consumer group
	Members      []Identity
	// HidesMembers means that the group uses a topic that the account may not describe. The broker then shows only the type.
	HidesMembers bool
	// LacksConsumers means that the broker serves no consumer groups. See Query.ProbesConsumers.
	LacksConsumers bool
	// Err means that the answer is incomplete. The other fields then have the results of the earlier requests.
	Err error

	element    any   // the group's entry in the response, for Description.Group
	operations int32 // a bit for each of the account's rights; not positive if they are unknown
	isMissing  bool  // the broker has said that no group of any type has the id
}

// Identity names a member of a group.
type Identity struct {
	MemberID   string
	InstanceID *string // set only for a static member
}

// Exists reports whether the broker has the group.
func (p Presence) Exists() bool { return p.Type != "" }

// Allows reports whether the broker has confirmed that kcoord's account may perform op on the group. The result false does not
// prove a denial, because the rights may be unknown. See Query.WithRights.
func (p Presence) Allows(op kmsg.ACLOperation) bool {
	return p.operations > 0 && p.operations&(1<<op) != 0
}

// MemberIDs returns the ids of Members.
func (p Presence) MemberIDs() (ids []string) {
	for _, m := range p.Members {
		ids = append(ids, m.MemberID)
	}
	return ids
}

// Description returns the broker's description of the group. Its field Group is set only if the broker has shown the members.
func (p Presence) Description() Description { return Description{Type: p.Type, Group: p.element} }

// Depth selects the types of groups whose members a look-up must find. Each further type can cost one request.
type Depth uint8

// Each Depth also finds the members that the depths before it find. At any Depth, a look-up finds out whether the group exists.
const (
	ClassicMembers Depth = iota
	ConsumerMembers
	AllMembers
)

// Query contains the options of a look-up.
type Query struct {
	Depth Depth
	// WithRights asks for the account's rights on classic groups and consumer groups.
	WithRights bool
	// ProbesConsumers reports whether the caller needs Presence.LacksConsumers for a group. The argument p is the group's result
	// from the first request, DescribeGroups. ProbesConsumers may be nil.
	ProbesConsumers func(id string, p Presence) bool
}

var errNoAnswer = errors.New("the broker's response lacks the name")

// Presences asks a coordinator for some groups, with at most one request for each type. The result has an entry for each
// id, in the same order. If a request fails, Presences returns its error, and also sets it for the groups of that request.
func Presences(ctx context.Context, broker kmsg.Requestor, ids []string, q Query) (all []Presence, failed error) {
	all = make([]Presence, len(ids))
	for _, groupType := range []string{ClassicGroup, ConsumerGroup, StreamsGroup, ShareGroup} {
		var asked []string
		var results []*Presence
		for i, id := range ids {
			if q.needs(groupType, id, all[i]) {
				asked, results = append(asked, id), append(results, &all[i])
			}
		}
		if len(asked) == 0 {
			break
		}
		answers, err := describe(ctx, broker, groupType, asked, q.WithRights)
		for i, p := range results {
			switch answer, isAnswered := answers[asked[i]]; {
			case isAnswered:
				p.apply(groupType, answer)
			case errors.Is(err, ErrUnsupported) && groupType != ClassicGroup:
				p.apply(groupType, describedGroup{code: kerr.UnsupportedVersion.Code})
			case err != nil:
				p.Err, failed = err, err
			default:
				p.Err = errNoAnswer
			}
		}
	}
	return all, failed
}

// PresenceOf is like Presences, for one group. It returns the error of that group.
func PresenceOf(ctx context.Context, broker kmsg.Requestor, id string, q Query) (Presence, error) {
	all, _ := Presences(ctx, broker, []string{id}, q) // the entry has the error
	return all[0], all[0].Err
}

// needs reports whether the group with the given id must be part of the describe request for groupType. p has the results of the
// earlier requests for that group.
func (q Query) needs(groupType, id string, p Presence) bool {
	switch {
	case p.Err != nil:
		return false
	case groupType == ClassicGroup:
		return true
	case groupType == ConsumerGroup && q.ProbesConsumers != nil && q.ProbesConsumers(id, p):
		return true
	case p.isMissing, p.Exists() && p.Type != OtherGroup:
		return false
	case groupType == ConsumerGroup: // before Kafka 4.0, DescribeGroups shows a consumer group like a missing one
		return !p.Exists() || q.Depth >= ConsumerMembers
	}
	return q.Depth == AllMembers
}

// apply updates p with the broker's answer to the describe request for groupType.
func (p *Presence) apply(groupType string, answer describedGroup) {
	switch code := answer.code; {
	case answer.isShown():
		answer.LacksConsumers = p.LacksConsumers
		*p = answer.Presence
	case code == 0, code == kerr.InvalidGroupID.Code: // no group of this type has the id; an empty id is invalid except for classic groups
	case code == kerr.GroupIDNotFound.Code:
		// Only the error message distinguishes a missing group from a group of another type.
		if answer.hasMessage(" is not a classic group.") {
			p.Type = OtherGroup
		}
		p.isMissing = groupType == ClassicGroup && answer.hasMessage(" not found.")
	case code == kerr.TopicAuthorizationFailed.Code && groupType != ClassicGroup:
		*p = Presence{Type: groupType, HidesMembers: true, LacksConsumers: p.LacksConsumers}
	case code == kerr.UnsupportedVersion.Code && groupType != ClassicGroup: // Kafka lists an API in ApiVersions even if its feature is off
		if groupType == ConsumerGroup {
			p.LacksConsumers = true
		}
	default:
		p.Err = kerr.ErrorForCode(code)
	}
}
