//go:build kafka

package watchtest

import (
	"cmp"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// longSession outlasts a test, so that a member needs no heartbeats.
const longSession = 20 * time.Minute

// member is played by single requests, and reads no records. The address of its group must be the coordinator.
type member struct {
	group group
	id    string
	epoch int32 // or generation
}

// joinClassic adds the only member of a classic group. It gets partition 0 of each topic.
func (g group) joinClassic(topics ...string) member {
	g.t.Helper()
	m := member{group: g}
	rig.Retry(g.t, "a member of "+g.id, func() error {
		req := rawclient.JoinRequest(g.id, m.id, longSession)
		req.Protocols[0].Metadata = (&kmsg.ConsumerMemberMetadata{Topics: topics}).AppendTo(nil)
		resp, err := rig.Ask[*kmsg.JoinGroupResponse](g.address, req)
		m.id, m.epoch = resp.MemberID, resp.Generation
		return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	})
	var assignment kmsg.ConsumerMemberAssignment
	for _, topic := range topics {
		assignment.Topics = append(assignment.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: []int32{0}})
	}
	req := rawclient.SyncRequest(g.id, m.id, m.epoch, nil)
	req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: m.id, MemberAssignment: assignment.AppendTo(nil)}}
	resp, err := rig.Ask[*kmsg.SyncGroupResponse](g.address, req)
	rig.Check(g.t, cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)))
	return m
}

// joinPair adds two members with group.protocol=consumer. The pattern must match a single partition, so that one of them
// is idle. It returns the other one.
func (g group) joinPair(pattern string) member {
	g.t.Helper()
	conn, err := rawclient.Dial(string(g.address))
	rig.Check(g.t, err)
	defer conn.Close()
	busy := &rawclient.Member{Group: g.id, ID: "busy", Pattern: &pattern}
	idle := &rawclient.Member{Group: g.id, ID: "idle", Pattern: &pattern}
	rig.Retry(g.t, "a member of "+g.id, func() error { return rawclient.Stabilize(conn, []*rawclient.Member{busy}) })
	rig.Check(g.t, rawclient.Stabilize(conn, []*rawclient.Member{busy, idle}))
	if busy.Partitions() != 1 || idle.Partitions() != 0 {
		g.t.Fatalf("the members of %s have %d and %d partitions, want 1 and 0", g.id, busy.Partitions(), idle.Partitions())
	}
	return member{g, busy.ID, busy.Epoch}
}

// joinStreams adds the only member of a streams group, and waits until it has a task.
func (g group) joinStreams(topic string) member {
	g.t.Helper()
	m := member{group: g, id: "streams"}
	rig.Retry(g.t, "a task in "+g.id, func() error {
		req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		req.Group, req.MemberID, req.MemberEpoch = g.id, m.id, m.epoch
		if m.epoch == 0 {
			req.RebalanceTimeoutMillis, req.ProcessID = int32(longSession.Milliseconds()), new("process")
			req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
			req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
				Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{topic}}},
			}
		}
		resp, err := rig.Ask[*kmsg.StreamsGroupHeartbeatResponse](g.address, req)
		if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err != nil {
			return err
		}
		m.epoch = resp.MemberEpoch
		if len(resp.ActiveTasks) == 0 {
			return errors.New("the member has none")
		}
		return nil
	})
	return m
}

// commit commits an offset for partition 0. Coordinators also accept topics that the member does not read.
func (m member) commit(topic string, offset int64) {
	g := m.group
	g.t.Helper()
	resp, err := rig.Ask[*kmsg.OffsetCommitResponse](g.address, rawclient.CommitRequest(g.id, m.id, m.epoch, topic, 0, 1, offset, nil))
	rig.Check(g.t, err)
	rig.Check(g.t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// leave removes a classic member.
func (m member) leave() {
	g := m.group
	g.t.Helper()
	resp, err := rig.Ask[*kmsg.LeaveGroupResponse](g.address, &kmsg.LeaveGroupRequest{Version: 2, Group: g.id, MemberID: m.id})
	rig.Check(g.t, cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)))
}
