//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// atOnce is earlier than any other deadline. The zero time would mean that there is none.
var atOnce = time.Unix(1, 0)

// fleetMember treats its coordinator as Java's consumer does. In addition, it verifies its offsets before the first commit on
// each connection, because that commit would hide a loss.
type fleetMember struct {
	fleet *fleet
	group *fleetGroup

	coordinator, lookup fleetConn
	lastCoordinator     string
	backoff             time.Duration

	id         string
	epoch      int32 // or the generation
	topicID    [16]byte
	partitions []int32

	// sendsAll means that the next heartbeat is a JoinGroup, or has all fields in a consumer group.
	sendsAll              bool
	isVerified            bool
	heartbeatAt, commitAt time.Time
}

func newFleetMember(f *fleet, g *fleetGroup) *fleetMember {
	m := &fleetMember{fleet: f, group: g, sendsAll: true, heartbeatAt: time.Now()}
	m.commitAt = m.heartbeatAt.Add(rand.N(commitTurns * f.turn))
	if !g.isClassic {
		m.id = fmt.Sprintf("%022d", rand.Uint64()) // as long as Java's
	}
	return m
}

func (m *fleetMember) run() {
	defer m.coordinator.close()
	defer m.lookup.close()
	for m.fleet.ctx.Err() == nil {
		if err := m.step(); err != nil {
			m.handleError(err)
		}
	}
}

// step sends the next request when it is due. A failed request stays due.
func (m *fleetMember) step() error {
	if !m.coordinator.isOpen() {
		m.isVerified = false
		return m.findCoordinator()
	}
	if len(m.partitions) == 0 || m.heartbeatAt.Before(m.commitAt) {
		if err := m.coordinator.idle(m.heartbeatAt); err != nil {
			return err
		}
		return m.heartbeat()
	}
	if err := m.coordinator.idle(m.commitAt); err != nil {
		return err
	}
	if !m.isVerified {
		return m.verify()
	}
	return m.commit()
}

func (m *fleetMember) handleError(err error) {
	isAny := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	m.fleet.lastRetried.Store(&err)
	switch {
	case isAny(syscall.EMFILE, syscall.EADDRNOTAVAIL):
		m.fleet.fail(fmt.Errorf("the clients lack files or ports: %w", err))
	case isAny(kerr.UnknownMemberID, kerr.FencedMemberEpoch):
		if m.epoch > 0 {
			m.fleet.lostSessions.Add(1)
		}
		if m.group.isClassic {
			m.id = ""
		}
		m.epoch, m.partitions, m.sendsAll, m.heartbeatAt = 0, nil, true, atOnce
	case isAny(kerr.MemberIDRequired, kerr.RebalanceInProgress, kerr.IllegalGeneration, kerr.StaleMemberEpoch):
		m.sendsAll, m.heartbeatAt = true, atOnce
	case isAny(kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.RequestTimedOut):
		m.coordinator.close()
		m.backOff()
	case isAny(errDisconnected), kerr.IsRetriable(err):
		m.backOff()
	case isAny(errWrongOffset) && m.fleet.servers.isKafka(): // see fetchAfterStart
		m.backOff()
	default:
		m.fleet.fail(fmt.Errorf("a member of %s: %w", m.group.name, err))
	}
}

func (m *fleetMember) heartbeat() (err error) {
	p, sent := m.fleet.phase.Load(), time.Now()
	switch {
	case !m.group.isClassic:
		err = m.consumerHeartbeat()
	case m.sendsAll:
		err = m.join()
	default:
		var resp kmsg.HeartbeatResponse
		err = m.coordinator.do(&kmsg.HeartbeatRequest{Version: rawclient.HeartbeatVersion, Group: m.group.name, MemberID: m.id, Generation: m.epoch}, &resp)
		err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	}
	if err != nil || m.sendsAll { // a new assignment is acknowledged at once
		return err
	}
	m.backoff, m.heartbeatAt = 0, sent.Add(heartbeatTurns*m.fleet.turn)
	if len(m.partitions) == fleetShare {
		p.heartbeats.add(m, p.began, sent)
	}
	return nil
}

func (m *fleetMember) consumerHeartbeat() error {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch = rawclient.ConsumerHeartbeatVersion, m.group.name, m.id, m.epoch
	if m.sendsAll {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = int32(javaPollInterval.Milliseconds()), []string{topic}
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if len(m.partitions) > 0 {
			req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.topicID, Partitions: m.partitions})
		}
	}
	var resp kmsg.ConsumerGroupHeartbeatResponse
	err := m.coordinator.do(req, &resp)
	if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err != nil {
		m.sendsAll = true
		return err
	}
	before := m.partitions
	if resp.Assignment != nil {
		m.partitions = nil
		for _, t := range resp.Assignment.Topics {
			m.topicID, m.partitions = t.TopicID, slices.Sorted(slices.Values(t.Partitions))
		}
	}
	m.epoch, m.sendsAll = resp.MemberEpoch, !slices.Equal(before, m.partitions)
	return nil
}

func (m *fleetMember) join() error {
	m.partitions = nil
	join := rawclient.JoinRequest(m.group.name, m.id, javaSession)
	join.RebalanceTimeoutMillis = int32(javaPollInterval.Milliseconds())
	join.Protocols[0].Metadata = (&kmsg.ConsumerMemberMetadata{Topics: []string{topic}}).AppendTo(nil)
	var joined kmsg.JoinGroupResponse
	err := m.coordinator.do(join, &joined)
	m.id = cmp.Or(m.id, joined.MemberID)
	if err = cmp.Or(err, kerr.ErrorForCode(joined.ErrorCode)); err != nil {
		return err
	}
	m.epoch = joined.Generation
	sync := rawclient.SyncRequest(m.group.name, m.id, m.epoch, joined.Members)
	for i := range sync.GroupAssignment {
		sync.GroupAssignment[i].MemberAssignment = rangeAssignment(i, len(joined.Members))
	}
	var synced kmsg.SyncGroupResponse
	err = m.coordinator.do(sync, &synced)
	if err = cmp.Or(err, kerr.ErrorForCode(synced.ErrorCode)); err != nil {
		return err
	}
	var assignment kmsg.ConsumerMemberAssignment
	if err := assignment.ReadFrom(synced.MemberAssignment); err != nil {
		return err
	}
	m.partitions, m.sendsAll = assignment.Topics[0].Partitions, false
	return nil
}

func rangeAssignment(position, members int) []byte {
	assigned := kmsg.ConsumerMemberAssignmentTopic{Topic: topic}
	for p := position * fleetPartitions / members; p < (position+1)*fleetPartitions/members; p++ {
		assigned.Partitions = append(assigned.Partitions, int32(p))
	}
	return (&kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{assigned}}).AppendTo(nil)
}

func (m *fleetMember) commit() error {
	req := rawclient.CommitRequest(m.group.name, m.id, m.epoch, topic, 0, len(m.partitions), 0, new(""))
	offsets := req.Topics[0].Partitions
	for i, partition := range m.partitions {
		offsets[i].Partition, offsets[i].Offset = partition, m.group.sent[partition].Add(1+rand.Int64N(1000))
	}
	var resp kmsg.OffsetCommitResponse
	p, sent := m.fleet.phase.Load(), time.Now()
	if err := m.coordinator.do(req, &resp); err != nil {
		return err
	}
	if err := kerr.ErrorForCode(firstCommitError(&resp)); err != nil {
		return err
	}
	for _, o := range offsets {
		m.group.acknowledged[o.Partition].Store(o.Offset)
	}
	m.backoff, m.commitAt = 0, sent.Add(commitTurns*m.fleet.turn)
	if len(m.partitions) == fleetShare {
		p.commits.add(m, p.began, sent)
	}
	return nil
}

// verify checks that the coordinator has the acknowledged offsets of the member's partitions, or later ones that were sent.
func (m *fleetMember) verify() error {
	var acknowledged [fleetPartitions]int64
	for _, partition := range m.partitions {
		acknowledged[partition] = m.group.acknowledged[partition].Load()
	}
	req := rawclient.FetchRequest(m.group.name, topic, 0, 1)
	req.Groups[0].Topics[0].Partitions = m.partitions
	var resp kmsg.OffsetFetchResponse
	if err := m.coordinator.do(req, &resp); err != nil {
		return err
	}
	if offsets, err := rawclient.FetchedOffsets(&resp); err != nil || len(offsets) != len(m.partitions) {
		return cmp.Or(err, errors.New("OffsetFetch has left out a partition"))
	}
	for _, p := range resp.Groups[0].Topics[0].Partitions {
		lowest, highest := acknowledged[p.Partition], m.group.sent[p.Partition].Load()
		if max(p.Offset, 0) < lowest || p.Offset > highest {
			return fmt.Errorf("%w: partition %d has %d, want %d to %d", errWrongOffset, p.Partition, p.Offset, lowest, highest)
		}
	}
	m.isVerified = true
	return nil
}
