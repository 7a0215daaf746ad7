package rawclient

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerHeartbeatVersion is the version of ConsumerGroupHeartbeat in which members choose their own ids.
const ConsumerHeartbeatVersion = 1

// Member is a member of a consumer group (KIP-848). It revokes partitions at once.
type Member struct {
	Group, ID string
	Topics    []string
	Pattern   *string // optional: a regular expression for more topics
	Assignor  *string // optional

	Epoch   int32 // 0 joins the group, and -1 leaves it
	Owned   []kmsg.ConsumerGroupHeartbeatRequestTopic
	MustAck bool // the coordinator does not know Owned yet
}

// Request returns the member's next heartbeat. Like a real client's, it leaves out the fields that have not changed.
func (m *Member) Request() *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch = ConsumerHeartbeatVersion, m.Group, m.ID, m.Epoch
	if m.Epoch == 0 {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.ServerAssignor = int32(ResponseTimeout.Milliseconds()), m.Topics, m.Assignor
		req.SubscribedTopicRegex = m.Pattern
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	} else if m.MustAck {
		req.Topics = m.Owned
	}
	return req
}

// Heartbeat sends the next heartbeat, and adopts the epoch and the assignment of the response.
func (m *Member) Heartbeat(w *Conn) error {
	resp, err := Do(w, m.Request(), kmsg.NewPtrConsumerGroupHeartbeatResponse())
	if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err != nil {
		return fmt.Errorf("heartbeat of %s in group %s: %w", m.ID, m.Group, err)
	}
	m.Epoch, m.MustAck = resp.MemberEpoch, resp.Assignment != nil
	if m.MustAck {
		m.Owned = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range resp.Assignment.Topics {
			m.Owned = append(m.Owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
	return nil
}

// Partitions returns the number of partitions that the member owns.
func (m *Member) Partitions() (count int) {
	for _, t := range m.Owned {
		count += len(t.Partitions)
	}
	return count
}

// DescribeConsumerGroup returns the description of a consumer group.
func DescribeConsumerGroup(w *Conn, group string) (described kmsg.ConsumerGroupDescribeResponseGroup, err error) {
	resp, err := Do(w, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}}, kmsg.NewPtrConsumerGroupDescribeResponse())
	if err != nil {
		return described, err
	}
	return resp.Groups[0], kerr.ErrorForCode(resp.Groups[0].ErrorCode)
}

// Stabilize sends heartbeats for all members of a group, until it is stable and has partitions.
func Stabilize(w *Conn, members []*Member) error {
	for began := time.Now(); time.Since(began) < ResponseTimeout; time.Sleep(20 * time.Millisecond) {
		owned := 0
		for _, m := range members {
			if err := m.Heartbeat(w); err != nil {
				return err
			}
			owned += m.Partitions()
		}
		if owned == 0 || slices.ContainsFunc(members, func(m *Member) bool { return m.MustAck }) {
			continue
		}
		if described, err := DescribeConsumerGroup(w, members[0].Group); err != nil || described.State == "Stable" {
			return err
		}
	}
	return fmt.Errorf("group %s does not become stable", members[0].Group)
}
