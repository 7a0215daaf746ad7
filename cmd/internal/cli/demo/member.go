package demo

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// member identifies a member of the group in a request.
type member struct {
	id         string
	generation int32
}

// noMember is the empty member identity that tools send, as do producers from before KIP-447.
var noMember = member{generation: -1}

// join joins the group as its only member, and assigns itself the topic's partition. The argument id is empty for a new member.
func (c *client) join(ctx context.Context, id string) (member, error) {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{topic}}
	join := &kmsg.JoinGroupRequest{
		Version: 5, Group: group, MemberID: id, SessionTimeoutMillis: timeoutMillis, RebalanceTimeoutMillis: timeoutMillis,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	}
	joined, err := ask(ctx, c, join, func(r *kmsg.JoinGroupResponse) int16 { return r.ErrorCode })
	if errors.Is(err, kerr.MemberIDRequired) {
		return c.join(ctx, joined.MemberID)
	}
	if err != nil {
		return member{}, err
	}
	m := member{joined.MemberID, joined.Generation}
	assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: []int32{0}}}}
	sync := &kmsg.SyncGroupRequest{
		Version: 3, Group: group, MemberID: m.id, Generation: m.generation,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: m.id, MemberAssignment: assignment.AppendTo(nil)}},
	}
	_, err = ask(ctx, c, sync, func(r *kmsg.SyncGroupResponse) int16 { return r.ErrorCode })
	return m, err
}

func (c *client) heartbeat(ctx context.Context, m member) error {
	req := &kmsg.HeartbeatRequest{Version: 3, Group: group, MemberID: m.id, Generation: m.generation}
	_, err := ask(ctx, c, req, func(r *kmsg.HeartbeatResponse) int16 { return r.ErrorCode })
	return err
}

// commitAndLeave lets a new member commit an offset, and leave the group.
func (c *client) commitAndLeave(ctx context.Context, offset int64) (member, error) {
	m, err := c.join(ctx, "")
	if err != nil {
		return m, err
	}
	if err := c.commit(ctx, m, offset); err != nil {
		return m, err
	}
	return m, c.leave(ctx, m)
}

func (c *client) leave(ctx context.Context, m member) error {
	req := &kmsg.LeaveGroupRequest{Version: 2, Group: group, MemberID: m.id}
	_, err := ask(ctx, c, req, func(r *kmsg.LeaveGroupResponse) int16 { return r.ErrorCode })
	return err
}
