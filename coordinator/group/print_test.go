package group

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
)

// answer returns a response as text.
func (h *harness) answer(resp Response) string {
	var b strings.Builder
	switch r := resp.(type) {
	case *kmsg.JoinGroupResponse:
		if r.ErrorCode != 0 {
			return fmt.Sprintf("join %s member=%s generation=%d", shardtest.CodeName(r.ErrorCode), h.name(r.MemberID, ""), r.Generation)
		}
		fmt.Fprintf(&b, "join member=%s generation=%d type=%s protocol=%s leader=%s", h.name(r.MemberID, ""), r.Generation, *r.ProtocolType, *r.Protocol, h.name(r.LeaderID, ""))
		for _, m := range r.Members {
			fmt.Fprintf(&b, " %s%s:%s", h.name(m.MemberID, ""), instance(m.InstanceID), text(m.ProtocolMetadata))
		}
		if r.SkipAssignment {
			b.WriteString(" skip-assignment")
		}
	case *kmsg.SyncGroupResponse:
		if r.ErrorCode != 0 {
			return "sync " + shardtest.CodeName(r.ErrorCode)
		}
		if r.Protocol == nil { // a consumer group repeats the request's values
			return "sync " + assignmentText(r.MemberAssignment)
		}
		fmt.Fprintf(&b, "sync type=%s protocol=%s %s", *r.ProtocolType, *r.Protocol, assignmentText(r.MemberAssignment))
	case *kmsg.HeartbeatResponse:
		return "heartbeat " + shardtest.CodeName(r.ErrorCode)
	case *kmsg.LeaveGroupResponse:
		b.WriteString("leave " + shardtest.CodeName(r.ErrorCode))
		for _, m := range r.Members {
			fmt.Fprintf(&b, " %s%s:%s", h.name(m.MemberID, ""), instance(m.InstanceID), shardtest.CodeName(m.ErrorCode))
		}
	case *kmsg.OffsetCommitResponse:
		b.WriteString("commit")
		for _, t := range r.Topics {
			last := ""
			for _, p := range t.Partitions {
				if s := fmt.Sprintf(" %s-%d:%s", t.Topic, p.Partition, shardtest.CodeName(p.ErrorCode)); s != last { // show repeated partitions once
					b.WriteString(s)
					last = s
				}
			}
		}
	case *ConsumerReply:
		return h.consumerReply(r)
	case *kmsg.ConsumerGroupDescribeResponseGroup:
		return h.consumerDescription(r)
	case TxnCommitted:
		return txnCommitted(r)
	case Marked:
		return "marker " + shardtest.CodeName(r.ErrorCode)
	case *kmsg.OffsetFetchResponseGroup:
		b.WriteString("fetch " + shardtest.CodeName(r.ErrorCode))
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					fmt.Fprintf(&b, " %s-%d:%s", t.Topic, p.Partition, shardtest.CodeName(p.ErrorCode))
					continue
				}
				fmt.Fprintf(&b, " %s-%d=%d%s", t.Topic, p.Partition, p.Offset, extras(p.LeaderEpoch, *p.Metadata))
			}
		}
	case OffsetsDeleted:
		b.WriteString("offset-delete " + shardtest.CodeName(r.ErrorCode))
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				fmt.Fprintf(&b, " %s-%d:%s", t.Topic, p.Partition, shardtest.CodeName(p.ErrorCode))
			}
		}
	case *kmsg.DescribeGroupsResponseGroup:
		fmt.Fprintf(&b, "%s %s type=%q protocol=%q", shardtest.CodeName(r.ErrorCode), r.State, r.ProtocolType, r.Protocol)
		for _, m := range r.Members {
			fmt.Fprintf(&b, " %s%s:%s:%s", h.name(m.MemberID, ""), instance(m.InstanceID), text(m.ProtocolMetadata), assignmentText(m.MemberAssignment))
		}
	case []kmsg.ListGroupsResponseGroup:
		for _, g := range r {
			fmt.Fprintf(&b, "(%s %s %s type=%q)", g.Group, g.GroupType, g.GroupState, g.ProtocolType)
		}
	case GroupDeleted:
		return "delete " + shardtest.CodeName(r.ErrorCode)
	case Observed:
		running := ""
		if r.Rebalance.Running() {
			running = fmt.Sprintf(" rebalancing since %s: %s: %s", shardtest.Elapsed(r.Rebalance.Began), r.Rebalance.Cause, h.name(r.Rebalance.Member, ""))
		}
		if r.Consumer != nil {
			running += h.revoking(r.Consumer)
		}
		return fmt.Sprintf("observed generation=%d %s%s", r.Generation, h.answer(r.DescribeGroupsResponseGroup), running)
	case Taken:
		return takenText(r)
	case Drained:
		return drainedText(r)
	case OffsetsSet:
		return h.offsetsSet(r)
	case []Quarantine:
		for _, q := range r {
			fmt.Fprintf(&b, "(%s", q.Group)
			for _, p := range q.Problems {
				fmt.Fprintf(&b, " %x=%x: %v", p.Key, p.Value, p.Err)
			}
			b.WriteString(")")
		}
	default:
		return fmt.Sprintf("%+v", r)
	}
	return b.String()
}

// record returns a record as text.
func (h *harness) record(r state.Record) string {
	switch {
	case history.IsKey(r.Key):
		return h.event(r)
	case strings.HasSuffix(string(r.Key), membercheck.Label):
		return refusedRecord(r.Value)
	case r.Kind == state.KindOffset && r.Tombstone && r.LegacyKey:
		return fmt.Sprintf("record %s: tombstone of %s-%d under a legacy key", r.Group, r.Topic, r.Partition)
	case r.Kind == state.KindOffset && r.Tombstone:
		return fmt.Sprintf("record %s: tombstone of %s-%d", r.Group, r.Topic, r.Partition)
	case r.Kind == state.KindOffset:
		s := fmt.Sprintf("record %s: %s-%d=%d%s committed=%s", r.Group, r.Topic, r.Partition, r.Offset.Offset, extras(r.Offset.LeaderEpoch, r.Offset.Metadata), shardtest.Elapsed(r.Offset.Committed))
		if !r.Offset.Expires.IsZero() {
			s += " expires=" + shardtest.Elapsed(r.Offset.Expires)
		}
		return s + inTxn(r)
	case r.Kind == state.KindMarker:
		return markerRecord(r)
	case r.Kind == state.KindGroup && r.Tombstone:
		return fmt.Sprintf("record %s: tombstone of the group", r.Group)
	case r.Kind == state.KindOther && h.consumerRecord(r) != "":
		return h.consumerRecord(r)
	case r.Kind != state.KindGroup:
		return fmt.Sprintf("record %s: kind %d %x=%x", r.Group, r.Kind, r.Key, r.Value)
	}
	c := r.Classic
	var b strings.Builder
	leader := "null"
	if c.Leader != nil {
		leader = h.name(*c.Leader, "")
	}
	protocol := "null"
	if c.Protocol != nil {
		protocol = *c.Protocol
	}
	fmt.Fprintf(&b, "record %s: type=%q generation=%d protocol=%s leader=%s since=%s", r.Group, c.ProtocolType, c.Generation, protocol, leader, shardtest.Elapsed(c.Since))
	for _, m := range c.Members {
		fmt.Fprintf(&b, "\n    %s%s client=%s host=%s rebalance=%v session=%v %s %s", h.name(m.ID, ""), instance(m.InstanceID), m.ClientID, m.ClientHost,
			m.RebalanceTimeout, m.SessionTimeout, text(m.Subscription), assignmentText(m.Assignment))
	}
	return b.String()
}

// rebalance returns a rebalance as text.
func (h *harness) rebalance(r Rebalance) string {
	s := fmt.Sprintf("%s: generation %d after %s, %d members: %s", r.Group, r.Generation, r.Ended.Sub(r.Began), r.Members, r.Cause)
	if r.Member != "" {
		s += ": " + h.name(r.Member, "")
	}
	if r.Reason != "" {
		s += fmt.Sprintf(" (%s)", r.Reason)
	}
	if r.Late > 0 {
		s += fmt.Sprintf("; %d did not join in time", r.Late)
	}
	if r.Interrupted {
		s += "; interrupted by the next rebalance"
	}
	return s
}

func instance(i *string) string {
	if i == nil {
		return ""
	}
	return "/" + *i
}

func extras(epoch int32, metadata string) (s string) {
	if epoch >= 0 {
		s += fmt.Sprintf("@%d", epoch)
	}
	if metadata != "" {
		if len(metadata) > 20 {
			metadata = fmt.Sprintf("%d bytes", len(metadata))
		}
		s += fmt.Sprintf("%q", metadata)
	}
	return s
}

// text returns a protocol's metadata as text.
func text(b []byte) string {
	var s kmsg.ConsumerMemberMetadata
	if len(b) > 2 && b[0] == 0 && s.ReadFrom(slices.Concat([]byte{0, 0}, b[2:])) == nil { // all versions start like version 0
		slices.Sort(s.Topics)
		return fmt.Sprint(slices.Compact(s.Topics))
	}
	return string(bytes.ToValidUTF8(b, []byte("?")))
}

func refusedRecord(value []byte) string {
	if value == nil {
		return "refused: nothing"
	}
	text := "refused:"
	r := membercheck.Decode(value)
	for _, name := range r.TopicNames() {
		text += " " + name
		if r.Topics[name].IsExact {
			text += " (exact)"
		}
	}
	return text
}
