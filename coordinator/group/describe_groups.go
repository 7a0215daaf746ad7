package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
)

// Observe is a request like Describe. The response is an Observed, which also contains the generation and the latest
// rebalance.
type Observe struct{ Group string }

// Observed describes a group. For a consumer group, Protocol is the assignor, Generation is the group epoch, and the
// members' subscriptions and assignments are encoded as those of classic consumers.
type Observed struct {
	*kmsg.DescribeGroupsResponseGroup
	Generation int32     // -1 if the group does not exist
	Rebalance  Rebalance // latest rebalance; zero if there was none since the group was loaded
	LastCommit time.Time // time of the latest commit or reset; zero if the group has no offsets

	Type     string            // "classic" or "consumer"; "" if the group does not exist
	Consumer *ConsumerObserved // nil unless Type is "consumer"
}

// Entity implements Request.
func (r Observe) Entity() (string, bool) { return r.Group, true }

func (m *Machine) describe(e *entry) Observed {
	switch {
	case e.members == nil && e.Stored:
		return notClassic(e)
	case e.members == nil:
		return describeError(e.id, groupIDNotFound, "Group "+e.id+" not found.")
	}
	o := e.members.Observe()
	o.Type = kindNames[e.members.Kind()]
	return o
}

func notClassic(e *entry) Observed {
	return describeError(e.id, groupIDNotFound, "Group "+e.id+" is not a classic group.")
}

func describeError(id string, code int16, message string) Observed {
	resp := kmsg.NewDescribeGroupsResponseGroup()
	resp.Group, resp.State, resp.ErrorCode, resp.ErrorMessage = id, stateDead, code, &message
	return Observed{DescribeGroupsResponseGroup: &resp, Generation: -1}
}

// Revision identifies the state and members of a group at one moment. If two revisions of a group are equal, its state
// and members have not changed in between. A Revision may include changes that are not durable yet.
type Revision struct {
	members members
	changes uint64
}

// Revision returns the current Revision of a group. It must not be called while the machine handles a request or a timer.
func (m *Machine) Revision(id string) Revision {
	e := m.dir.Find(id)
	switch {
	case e == nil || e.members == nil:
		return Revision{}
	case e.classic() != nil && e.members.Changes() == 0 && e.members.Empty():
		return Revision{members: m.noMembers} // the revision must not change just because ownMembers has replaced noMembers with another empty group
	}
	return Revision{e.members, e.members.Changes()}
}

func (m *Machine) observe(e *entry, _ Observe, _ *output) Observed {
	o := m.describe(e)
	if g := m.hard.Group(e.id); g != nil {
		g.EachOffset(func(_ string, _ int32, offset state.Offset) {
			if offset.Committed.After(o.LastCommit) {
				o.LastCommit = offset.Committed
			}
		})
	}
	return o
}

func (m *Machine) describeForClient(e *entry, _ Describe, _ *output) *kmsg.DescribeGroupsResponseGroup {
	if e.members != nil && e.members.Kind() != kindClassic {
		return notClassic(e).DescribeGroupsResponseGroup
	}
	return m.describe(e).DescribeGroupsResponseGroup
}

func refuseObserve(r Observe, code int16) Observed {
	return describeError(r.Group, code, "The group has records that cannot be read.")
}

func refuseDescribe(r Describe, code int16) *kmsg.DescribeGroupsResponseGroup {
	return refuseObserve(Observe(r), code).DescribeGroupsResponseGroup
}
