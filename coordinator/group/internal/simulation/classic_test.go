package simulation

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
)

// refresh tells a classic client that the topics have changed. It knows topics only by name, so it must forget a
// deleted one before another takes the name.
func (c *client) refresh() {
	if c.isClassic {
		c.forgetDeleted()
		c.mustJoin = true
		c.userData++
	}
}

func (c *client) forgetDeleted() {
	for _, set := range []partitions{c.owned, c.assigned} {
		maps.DeleteFunc(set, func(p partition, _ bool) bool { return !c.w.exists(p) })
	}
}

func (c *client) joinGroup() {
	// A consumer group cannot tell a fenced member from a new one, so the join would not report the fencing.
	c.revoke()
	if !c.w.cooperative || len(c.owned) > 0 && c.isFenced() {
		c.dropAll()
	}
	meta := kmsg.ConsumerMemberMetadata{Version: 3, Topics: c.topics, UserData: fmt.Append(nil, c.userData), Generation: c.epoch}
	for _, t := range byName(c.owned) {
		meta.OwnedPartitions = append(meta.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition(t))
	}
	r := &kmsg.JoinGroupRequest{
		Group: groupID, MemberID: c.id, InstanceID: c.instance, ProtocolType: "consumer",
		SessionTimeoutMillis: int32(timeout.Milliseconds()), RebalanceTimeoutMillis: int32(timeout.Milliseconds()),
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "roundrobin", Metadata: meta.AppendTo(nil)}},
	}
	c.logf("joins as %q, owning %v", c.id, c.owned.sorted())
	userData, topics := c.userData, c.topics
	join := group.Join{Client: group.Client{ID: c.name}, JoinGroupRequest: r, MemberIDRequired: true, SkipsAssignment: true}
	c.request(join, func(resp group.Response) func() {
		return func() {
			joined := resp.(*kmsg.JoinGroupResponse)
			if joined.ErrorCode == kerr.MemberIDRequired.Code {
				c.id = joined.MemberID
				return
			}
			if !c.succeeded(joined.ErrorCode) {
				return
			}
			if c.id == "" { // a static member returns without a rebalance, even if its subscription has changed
				c.userData++
			}
			c.id, c.epoch, c.mustJoin = joined.MemberID, joined.Generation, c.userData != userData || !slices.Equal(c.topics, topics)
			c.logf("has joined generation %d as %q", c.epoch, c.id)
			c.sync = &kmsg.SyncGroupRequest{Group: groupID, Generation: c.epoch, MemberID: c.id, InstanceID: c.instance}
			if joined.LeaderID == c.id && !joined.SkipAssignment {
				c.sync.GroupAssignment = c.w.roundRobin(joined.Members)
			}
		}
	})
}

// roundRobin is the leader's assignor. It holds back a partition as long as another member owns it (KIP-429).
func (w *world) roundRobin(members []kmsg.JoinGroupResponseMember) (assignments []kmsg.SyncGroupRequestGroupAssignment) {
	subscriptions, shares, owners := make([]partitions, len(members)), make([]partitions, len(members)), map[partition][]int{}
	for i, m := range members {
		var meta kmsg.ConsumerMemberMetadata
		if err := meta.ReadFrom(m.ProtocolMetadata); err != nil {
			w.t.Fatalf("the subscription of %s: %v", m.MemberID, err)
		}
		subscriptions[i], shares[i] = w.partitionsOf(meta.Topics), partitions{}
		for _, t := range meta.OwnedPartitions {
			for _, index := range t.Partitions {
				p := partition{t.Topic, w.topics[t.Topic].ID, index}
				owners[p] = append(owners[p], i)
			}
		}
	}
	for n, p := range w.partitionsOf(slices.Collect(maps.Keys(w.topics))).sorted() {
		for turn := range members {
			if i := (n + turn) % len(members); subscriptions[i][p] {
				if !slices.ContainsFunc(owners[p], func(owner int) bool { return owner != i }) {
					shares[i][p] = true
				}
				break
			}
		}
	}
	for i, m := range members {
		share := kmsg.ConsumerMemberAssignment{Version: 3, Topics: byName(shares[i])}
		assignments = append(assignments, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: share.AppendTo(nil)})
	}
	return assignments
}

func byName(set partitions) (topics []kmsg.ConsumerMemberAssignmentTopic) {
	for _, p := range set.sorted() {
		if len(topics) == 0 || topics[len(topics)-1].Topic != p.topic {
			topics = append(topics, kmsg.ConsumerMemberAssignmentTopic{Topic: p.topic})
		}
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, p.index)
	}
	return topics
}

func (c *client) syncGroup() {
	c.logf("syncs")
	c.request(group.Sync{SyncGroupRequest: c.sync}, func(resp group.Response) func() {
		synced, assigned := resp.(*kmsg.SyncGroupResponse), partitions{}
		var share kmsg.ConsumerMemberAssignment
		if err := share.ReadFrom(synced.MemberAssignment); err != nil && len(synced.MemberAssignment) > 0 {
			c.w.t.Fatalf("the assignment of %s: %v", c.name, err)
		}
		for _, t := range share.Topics {
			for _, i := range t.Partitions {
				if topic := c.w.topics[t.Topic]; i < topic.Partitions {
					assigned[partition{t.Topic, topic.ID, i}] = true
				}
			}
		}
		return func() {
			c.sync = nil
			if c.succeeded(synced.ErrorCode) {
				maps.DeleteFunc(assigned, func(p partition, _ bool) bool { return !c.w.exists(p) })
				c.accept(assigned)
			}
		}
	})
}

func (c *client) classicHeartbeat() {
	sent := c.w.Now
	r := &kmsg.HeartbeatRequest{Group: groupID, Generation: c.epoch, MemberID: c.id, InstanceID: c.instance}
	c.request(group.Heartbeat{HeartbeatRequest: r}, func(resp group.Response) func() {
		return func() {
			if c.succeeded(resp.(*kmsg.HeartbeatResponse).ErrorCode) {
				c.settled = sent
			}
		}
	})
}

// succeeded reacts to the error code of a classic response.
func (c *client) succeeded(code int16) bool {
	switch code {
	case 0:
		return true
	case kerr.UnknownMemberID.Code, kerr.FencedInstanceID.Code:
		c.id = ""
		fallthrough
	case kerr.IllegalGeneration.Code:
		c.dropAll()
		c.fenced++
	case kerr.RebalanceInProgress.Code, kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code:
	default:
		c.unexpected(code)
	}
	c.logf("gets %s", shardtest.CodeName(code))
	c.mustJoin = true
	return false
}
