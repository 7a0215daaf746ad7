package scenario

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/clients/conform/scenario/internal/recordset"
)

// shareMember is the client's view of a member of a share group (KIP-932).
type shareMember struct {
	c      *Conn
	group  string
	id     string
	epoch  int32
	topics []string
	owned  []kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition
}

// newShareMember returns a member that has its own connection and has not joined yet.
func (r *Run) newShareMember(group, id string, topics ...string) *shareMember {
	return &shareMember{c: r.Conn(id), group: group, id: r.ID(id), topics: topics}
}

// heartbeat sends a heartbeat with the member's id and epoch, and stores the result. The function edit can add fields.
func (m *shareMember) heartbeat(edit func(*kmsg.ShareGroupHeartbeatRequest)) *kmsg.ShareGroupHeartbeatResponse {
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.GroupID, req.MemberID, req.MemberEpoch = m.group, m.id, m.epoch
	if edit != nil {
		edit(req)
	}
	resp := Do[*kmsg.ShareGroupHeartbeatResponse](m.c, 1, req)
	if resp.ErrorCode == 0 {
		m.epoch = resp.MemberEpoch
		if resp.Assignment != nil {
			m.owned = resp.Assignment.TopicPartitions
		}
	}
	return resp
}

// join joins or rejoins the group with epoch 0.
func (m *shareMember) join() *kmsg.ShareGroupHeartbeatResponse {
	m.epoch, m.owned = 0, nil
	return m.full()
}

func (m *shareMember) ping() *kmsg.ShareGroupHeartbeatResponse { return m.heartbeat(nil) }

// full sends the subscription. The response contains the whole assignment.
func (m *shareMember) full() *kmsg.ShareGroupHeartbeatResponse {
	return m.heartbeat(func(req *kmsg.ShareGroupHeartbeatRequest) { req.SubscribedTopicNames = m.topics })
}

func (m *shareMember) leave() *kmsg.ShareGroupHeartbeatResponse {
	m.epoch = -1
	return m.ping()
}

func (m *shareMember) count() (n int) {
	for _, t := range m.owned {
		n += len(t.Partitions)
	}
	return n
}

// awaitShares sends heartbeats until all members are in one epoch, and each has a number of partitions. A topic is
// assigned only after its state was created in the background.
func (r *Run) awaitShares(want int, members ...*shareMember) {
	r.UntilStarted(fmt.Sprintf("%d members have %d partitions each", len(members), want), func() bool {
		ok := true
		for _, m := range members {
			ok = m.ping().ErrorCode == 0 && m.count() == want && m.epoch == members[0].epoch && ok
		}
		return ok
	})
}

// noteShares notes how many partitions each member has.
func (r *Run) noteShares(members ...*shareMember) {
	var s []string
	for _, m := range members {
		s = append(s, fmt.Sprintf("%s %d", r.showText(m.id), m.count()))
	}
	r.Note("partitions: %s", strings.Join(s, ", "))
}

func (c *Conn) describeShareGroups(groups ...string) *kmsg.ShareGroupDescribeResponse {
	req := kmsg.NewPtrShareGroupDescribeRequest()
	req.GroupIDs = groups
	return Do[*kmsg.ShareGroupDescribeResponse](c, 1, req)
}

// describeShareOffsets describes the start offsets of a group. Without topics it asks for all.
func (c *Conn) describeShareOffsets(version int16, group string, topics ...topicPartitions) *kmsg.DescribeShareGroupOffsetsResponse {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	g := kmsg.NewDescribeShareGroupOffsetsRequestGroup()
	g.GroupID = group
	for _, a := range topics {
		g.Topics = append(g.Topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: a.topic.name, Partitions: a.parts})
	}
	req.Groups = append(req.Groups, g)
	return Do[*kmsg.DescribeShareGroupOffsetsResponse](c, version, req)
}

// shareStart returns the start offset of a partition, or -1.
func (c *Conn) shareStart(group string, t topicRef, partition int32) int64 {
	for _, x := range c.describeShareOffsets(0, group, t.partitions(partition)).Groups[0].Topics {
		for _, p := range x.Partitions {
			if p.ErrorCode == 0 {
				return p.StartOffset
			}
		}
	}
	return -1
}

// alterShareOffsets sets start offsets.
func (c *Conn) alterShareOffsets(group string, t topicRef, offsets map[int32]int64) *kmsg.AlterShareGroupOffsetsResponse {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = group
	x := kmsg.NewAlterShareGroupOffsetsRequestTopic()
	x.Topic = t.name
	for p, o := range offsets {
		x.Partitions = append(x.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p, StartOffset: o})
	}
	req.Topics = append(req.Topics, x)
	return Do[*kmsg.AlterShareGroupOffsetsResponse](c, 0, req)
}

func (c *Conn) deleteShareOffsets(group string, topics ...string) *kmsg.DeleteShareGroupOffsetsResponse {
	req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
	req.GroupID = group
	for _, t := range topics {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: t})
	}
	return Do[*kmsg.DeleteShareGroupOffsetsResponse](c, 0, req)
}

// producePlain writes records without a producer id.
func (c *Conn) producePlain(t topicRef, partition int32, values ...string) {
	var e int16
	c.r.Quiet(func() {
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = -1, 5000
		pt := kmsg.NewProduceRequestTopic()
		pt.Topic = t.name
		var records []recordset.Record
		for _, v := range values {
			records = append(records, recordset.Record{Time: recordset.RelativeTime(time.Now().UnixMilli()), Value: []byte(v)})
		}
		pp := kmsg.NewProduceRequestTopicPartition()
		pp.Partition, pp.Records = partition, recordset.Batch(recordset.NoCodec, records...)
		pt.Partitions = append(pt.Partitions, pp)
		req.Topics = append(req.Topics, pt)
		e = Do[*kmsg.ProduceResponse](c, 11, req).Topics[0].Partitions[0].ErrorCode
	})
	c.r.Note("produced %q to %s-%d: %s", values, c.r.showText(t.name), partition, showCode(e))
}

// shareSession is a member's share session with the leader of a partition.
type shareSession struct {
	c         *Conn
	group     string
	member    string
	epoch     int32
	t         topicRef
	partition int32
	last      string // the result of the latest fetch
	served    bool   // that fetch has mentioned the partition
}

func (r *Run) newShareSession(group, member string, t topicRef, partition int32) *shareSession {
	return &shareSession{c: r.dialLeader("leader of "+member, t.name, partition), group: group, member: r.ID(member), t: t, partition: partition}
}

// fetch sends acknowledgements, acquires at most a number of records, and notes them.
func (s *shareSession) fetch(most int32, acks ...ackBatch) int16 {
	var resp *kmsg.ShareFetchResponse
	r := s.c.r
	r.Quiet(func() {
		req := kmsg.NewPtrShareFetchRequest()
		req.GroupID, req.MemberID, req.ShareSessionEpoch = &s.group, &s.member, s.epoch
		req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = 300, 1, 1<<20, most, most
		req.ShareAcquireMode = 1 // no more than asked for
		t := kmsg.NewShareFetchRequestTopic()
		t.TopicID = s.t.id
		p := kmsg.NewShareFetchRequestTopicPartition()
		p.Partition, p.AcknowledgementBatches = s.partition, acks
		t.Partitions = append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
		resp = Do[*kmsg.ShareFetchResponse](s.c, 2, req)
	})
	line := showCode(resp.ErrorCode)
	epoch := s.epoch
	s.served = false
	if resp.ErrorCode == 0 {
		s.epoch++
	}
	e := resp.ErrorCode
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			var got []string
			for _, a := range p.AcquiredRecords {
				got = append(got, fmt.Sprintf("%d-%d (delivery %d)", a.FirstOffset, a.LastOffset, a.DeliveryCount))
			}
			s.served = true // a partition is left out without news, or if the leader was too slow
			if p.ErrorCode != 0 || p.AcknowledgeErrorCode != 0 || got != nil {
				line += fmt.Sprintf("; partition %d: %s, acknowledging: %s, acquired %v", p.Partition, showCode(p.ErrorCode), showCode(p.AcknowledgeErrorCode), got)
			}
			if e == 0 {
				e = p.ErrorCode
			}
		}
	}
	s.last = line
	r.Note("%s fetches in session epoch %d: %s", r.showText(s.member), epoch, line)
	return e
}

// open opens sessions until the leader knows the group's start offset.
func (s *shareSession) open() {
	s.c.r.UntilStarted("the leader serves the group", func() bool {
		s.epoch = 0
		return s.fetch(10) == 0 && s.served
	})
}

// first opens sessions until one acquires records.
func (s *shareSession) first() {
	s.c.r.UntilStarted("records are acquired", func() bool {
		s.epoch = 0
		return s.fetch(10) == 0 && strings.Contains(s.last, "delivery")
	})
	s.c.r.Note("%s", s.last)
}

type ackBatch = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

// acknowledgement reports the outcome of records: 0 gap, 1 accepted, 2 released, 3 rejected, 4 renewed.
func acknowledgement(first, last int64, what int8) ackBatch {
	return ackBatch{FirstOffset: first, LastOffset: last, AcknowledgeTypes: []int8{what}}
}

// ack acknowledges without fetching.
func (s *shareSession) ack(acks ...ackBatch) {
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &s.group, &s.member, s.epoch
	t := kmsg.NewShareAcknowledgeRequestTopic()
	t.TopicID = s.t.id
	p := kmsg.NewShareAcknowledgeRequestTopicPartition()
	p.Partition = s.partition
	for _, a := range acks {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: a.FirstOffset, LastOffset: a.LastOffset, AcknowledgeTypes: a.AcknowledgeTypes})
	}
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	if Do[*kmsg.ShareAcknowledgeResponse](s.c, 2, req).ErrorCode == 0 {
		s.epoch++
	}
}

// close ends the session, which releases its records.
func (s *shareSession) close() {
	s.epoch = -1
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &s.group, &s.member, s.epoch
	Do[*kmsg.ShareAcknowledgeResponse](s.c, 2, req)
}

// addShare adds a scenario that hides epochs, because they rise once or twice while a topic's state is created.
func addShare(name string, play func(*Run)) {
	add(name, func(r *Run) { r.hidesEpochs = true; play(r) })
}
