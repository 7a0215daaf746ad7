package group

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/consumer"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
	"github.com/kcoord/kcoord/groupmeta"
)

// consumerCommands are the script commands for consumer groups.
var consumerCommands = map[string]func(*script){
	"topics": (*script).topics, "beat": (*script).beat, "resolve": (*script).resolve,
	"members": func(s *script) { s.h.do(s.group(), ConsumerDescribe{s.group()}) },
	"assign": func(s *script) { // runs the oldest job
		job := s.h.jobs[0]
		s.h.jobs = s.h.jobs[1:]
		s.h.do("assign", job.Run())
	},
	"bytes":   func(s *script) { s.h.Printf("%d bytes of members\n", s.h.Machine.MemberBytes()) },
	"rewrite": (*script).rewrite,
	"brokers": func(s *script) { s.h.isSilent = s.Has("silent") },
}

var scriptedConsumers = ConsumerConfig{
	Enabled: true, Settings: ConsumerSettings{SessionTimeout: 45 * time.Second, HeartbeatInterval: 5 * time.Second},
	MaxSize: 20, Assignors: []string{"uniform", "range"}, RegexRefreshInterval: 10 * time.Minute,
}

func (s *script) consumerConfig() {
	c := &s.h.cfg.Consumer
	c.Enabled = !s.Has("off")
	c.MaxSize = int(s.Int("consumers", int64(c.MaxSize)))
	c.AssignmentInterval = s.Duration("interval", c.AssignmentInterval)
	if policy := s.StrPtr("migration"); policy != nil {
		c.Migration = MigrationPolicy(slices.Index([]string{"bidirectional", "upgrade", "downgrade", "disabled"}, *policy))
	}
	s.h.cfg.MaxMemberBytes = int(s.Int("member-bytes", int64(s.h.cfg.MaxMemberBytes)))
}

// idOf returns the id of a topic in scripts, which contains the topic's name.
func idOf(topic string) (id [16]byte) {
	copy(id[:], topic)
	return id
}

func topicOf(id [16]byte) string { return strings.TrimRight(string(id[:]), "\x00") }

// topics replaces the catalog: "topics t=2 u=1" or "topics unknown".
func (s *script) topics() {
	var topics []Topic
	for _, name := range slices.Sorted(maps.Keys(s.Args)) {
		topics = append(topics, Topic{Name: name, ID: idOf(name), Partitions: int32(s.Int(name, 0))})
	}
	s.h.catalogs++
	s.h.catalog = NewCatalog(s.h.catalogs, topics)
	if s.Has("unknown") {
		s.h.catalog = nil
	}
}

// beat sends a ConsumerGroupHeartbeat. Without the argument epoch, the member joins. The argument owns lists its
// partitions, such as owns=t-0,t-1. owns-none-of lists topics without partitions.
func (s *script) beat() {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = int16(s.Int("v", 1)), s.group(), s.h.id(s.Str("m", "")), int32(s.Int("epoch", 0))
	r.InstanceID, r.RackID, r.SubscribedTopicRegex, r.ServerAssignor = s.StrPtr("instance"), s.StrPtr("rack"), s.StrPtr("regex"), s.StrPtr("assignor")
	r.RebalanceTimeoutMillis = -1
	_, saysOwned := s.Args["owns"]
	if joins := r.MemberEpoch == 0 && !s.Has("bare"); joins || s.Has("full") {
		r.RebalanceTimeoutMillis, saysOwned = int32(s.Duration("rebalance", 30*time.Second).Milliseconds()), true
	}
	if _, has := s.Args["topics"]; has {
		r.SubscribedTopicNames = append([]string{}, s.List("topics")...)
	}
	for i := range s.Int("many", 0) {
		r.SubscribedTopicNames = append(r.SubscribedTopicNames, fmt.Sprintf("%0200d", i))
	}
	if saysOwned {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	for _, tp := range s.List("owns") {
		topic, p := s.TopicPartition(tp)
		r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: idOf(topic), Partitions: []int32{p}})
	}
	for _, topic := range s.List("owns-none-of") {
		r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: idOf(topic)})
	}
	req := ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: r, Client: Client{ID: "client", Host: "/127.0.0.1"}}
	if session := s.Duration("session", 0); session > 0 {
		req.Settings = &ConsumerSettings{SessionTimeout: session, HeartbeatInterval: time.Second}
	}
	s.h.do(s.who(), req)
}

// resolve sends the topics of an expression, or says that it is too slow. With behind=1, it uses the previous catalog.
func (s *script) resolve() {
	r := ResolveRegex{Group: s.group(), Version: s.h.catalogs - s.Int("behind", 0), TooSlow: s.List("too-slow")}
	if regex := s.StrPtr("regex"); regex != nil {
		r.Topics = map[string][]string{*regex: s.List("topics")}
	}
	s.h.do("resolve", r)
}

// rewrite deletes the group's records of the types in the argument types, as a downgrade does.
func (s *script) rewrite() {
	s.h.Need(s.group())
	r := machine.Rewrite{ID: s.group()}
	s.h.Machine.hard.Group(s.group()).Others(func(rec state.Record) {
		if slices.Contains(s.List("types"), fmt.Sprint(int(rec.Type()))) {
			r.Records = append(r.Records, machine.Replacement{At: rec.Offset.At, Key: rec.Key})
		}
	})
	s.h.do("rewrite", r)
}

// consumerSubscription returns the metadata of a classic consumer with the arguments subscribes, owns and user-data.
func (s *script) consumerSubscription() string {
	sub := kmsg.ConsumerMemberMetadata{Version: 1, Topics: s.List("subscribes")}
	if data := s.StrPtr("user-data"); data != nil {
		sub.UserData = []byte(*data)
	}
	for _, tp := range s.List("owns") {
		topic, p := s.TopicPartition(tp)
		sub.OwnedPartitions = append(sub.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition{Topic: topic, Partitions: []int32{p}})
	}
	return string(sub.AppendTo(nil))
}

// consumerAssignments returns the assignments in an argument such as gives=a:t-0+t-1,b:u-0.
func (s *script) consumerAssignments() (all []kmsg.SyncGroupRequestGroupAssignment) {
	for _, a := range s.List("gives") {
		m, partitions, _ := strings.Cut(a, ":")
		assignment := kmsg.ConsumerMemberAssignment{UserData: []byte(s.Str("user-data", ""))}
		for tp := range strings.FieldsFuncSeq(partitions, func(r rune) bool { return r == '+' }) {
			topic, p := s.TopicPartition(tp)
			assignment.Topics = append(assignment.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: []int32{p}})
		}
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{MemberID: s.h.id(m), MemberAssignment: assignment.AppendTo(nil)})
	}
	return all
}

// checkConsumers compares each consumer group with one that is loaded from its records.
func (h *harness) checkConsumers() {
	for e := range h.Machine.dir.All() {
		live := e.consumer()
		if live == nil || e.kind != kindConsumer {
			continue
		}
		step := consumer.Step{Config: h.cfg.Consumer, Catalog: h.Machine.consumers.Catalog}
		loaded := consumer.Load(&step, h.Machine.hard.Group(e.id))
		a, _ := live.Observe()
		b, _ := loaded.Observe()
		if !reflect.DeepEqual(a.ConsumerGroupDescribeResponseGroup, b.ConsumerGroupDescribeResponseGroup) || live.MemberBytes() != loaded.MemberBytes() {
			h.Fail("group %s has %d bytes and is\n%+v\nbut its records have %d bytes and say\n%+v", e.id,
				live.MemberBytes(), a.ConsumerGroupDescribeResponseGroup, loaded.MemberBytes(), b.ConsumerGroupDescribeResponseGroup)
		}
	}
}

func numbered(id [16]byte, numbers []int32) string {
	if len(numbers) > 12 {
		return fmt.Sprintf("%s[%d partitions]", topicOf(id), len(numbers))
	}
	return fmt.Sprint(topicOf(id), numbers)
}

func listed(topics []kmsg.AssignmentTopicPartition) string {
	var all []string
	for _, t := range topics {
		all = append(all, numbered(t.TopicID, t.Partitions))
	}
	return "{" + strings.Join(all, " ") + "}"
}

func failed(code int16, message *string) string {
	if message == nil {
		return shardtest.CodeName(code)
	}
	return shardtest.CodeName(code) + ": " + *message
}

func (h *harness) consumerReply(r *ConsumerReply) string {
	if r.ErrorCode != none {
		return failed(r.ErrorCode, r.ErrorMessage)
	}
	s := fmt.Sprintf("member=%s epoch=%d", h.name(*r.MemberID, ""), r.MemberEpoch)
	if r.HeartbeatIntervalMillis != 5000 {
		s += fmt.Sprintf(" interval=%d", r.HeartbeatIntervalMillis)
	}
	if r.Assignment != nil {
		var topics []kmsg.AssignmentTopicPartition
		for _, t := range r.Assignment.Topics {
			topics = append(topics, kmsg.AssignmentTopicPartition{TopicID: t.TopicID, Partitions: t.Partitions})
		}
		s += " " + listed(topics)
	}
	if r.Resolve != nil {
		s += fmt.Sprint(" resolve=", r.Resolve)
	}
	return s
}

func (h *harness) consumerDescription(r *kmsg.ConsumerGroupDescribeResponseGroup) string {
	if r.ErrorCode != none {
		return failed(r.ErrorCode, r.ErrorMessage)
	}
	s := fmt.Sprintf("%s epoch=%d target=%d %s", r.State, r.Epoch, r.AssignmentEpoch, r.AssignorName)
	for _, m := range r.Members {
		s += fmt.Sprintf("\n    %s%s type=%d epoch=%d %v%s has %s, target %s", h.name(m.MemberID, ""), instance(m.InstanceID), m.MemberType, m.MemberEpoch,
			m.SubscribedTopics, *m.SubscribedTopicRegex, listed(m.Assignment.TopicPartitions), listed(m.TargetAssignment.TopicPartitions))
	}
	return s
}

func (h *harness) revoking(o *ConsumerObserved) (s string) {
	for _, r := range o.Revoking {
		s += fmt.Sprintf("\n    %s must revoke %s since %s", h.name(r.Member, ""), listed(r.Partitions), shardtest.Elapsed(r.Since))
		if !r.Deadline.IsZero() {
			s += " until " + shardtest.Elapsed(r.Deadline)
		}
	}
	return s
}

// assignmentText returns a classic member's assignment as text.
func assignmentText(b []byte) string {
	var a kmsg.ConsumerMemberAssignment
	if len(b) == 0 || b[0] != 0 || a.ReadFrom(b) != nil {
		return fmt.Sprintf("%q", b)
	}
	return fmt.Sprintf("v%d%v", a.Version, a.Topics)
}

// consumerRecord returns a record of a consumer group as text, or "" for other records.
func (h *harness) consumerRecord(r state.Record) string {
	var what string
	switch k, _ := groupmeta.DecodeKey(r.Key); k := k.(type) {
	case *groupmeta.ConsumerGroupMetadataKey:
		what = "group epoch"
	case *groupmeta.ConsumerGroupTargetAssignmentMetadataKey:
		what = "target epoch"
	case *groupmeta.ConsumerGroupMemberMetadataKey:
		what = "member " + h.name(k.MemberID, "")
	case *groupmeta.ConsumerGroupTargetAssignmentMemberKey:
		what = "target of " + h.name(k.MemberID, "")
	case *groupmeta.ConsumerGroupCurrentMemberAssignmentKey:
		what = "current of " + h.name(k.MemberID, "")
	case *groupmeta.ConsumerGroupRegularExpressionKey:
		what = "regex " + k.RegularExpression
	default:
		return ""
	}
	s := fmt.Sprintf("record %s: %s", r.Group, what)
	switch v, _, _ := groupmeta.DecodeValue(r.Type(), r.Value); v := v.(type) {
	case nil:
		return fmt.Sprintf("record %s: tombstone of %s", r.Group, what)
	case *groupmeta.ConsumerGroupMetadataValue:
		s += fmt.Sprint(" ", v.Epoch)
	case *groupmeta.ConsumerGroupTargetAssignmentMetadataValue:
		s += fmt.Sprint(" ", v.AssignmentEpoch, " at ")
		if v.AssignmentTimestamp <= 1 {
			return s + fmt.Sprint(v.AssignmentTimestamp)
		}
		s += shardtest.Elapsed(time.UnixMilli(v.AssignmentTimestamp))
	case *groupmeta.ConsumerGroupMemberMetadataValue:
		s += fmt.Sprintf(" %.60s%s", fmt.Sprint(v.SubscribedTopicNames), v.SubscribedTopicRegex.String)
		if v.ClassicMemberMetadata != nil {
			s += " classic"
		}
	case *groupmeta.ConsumerGroupTargetAssignmentMemberValue:
		for _, t := range v.TopicPartitions {
			s += " " + numbered(t.TopicID, t.Partitions)
		}
	case *groupmeta.ConsumerGroupCurrentMemberAssignmentValue:
		s += fmt.Sprintf(" epoch=%d previous=%d state=%d", v.MemberEpoch, v.PreviousMemberEpoch, v.State)
		for _, t := range v.AssignedPartitions {
			s += fmt.Sprintf(" %s@%v", numbered(t.TopicID, t.Partitions), t.AssignmentEpochs[:min(len(t.AssignmentEpochs), 12)])
		}
		for _, t := range v.PartitionsPendingRevocation {
			s += " revoking " + numbered(t.TopicID, t.Partitions)
		}
	case *groupmeta.ConsumerGroupRegularExpressionValue:
		s += fmt.Sprint(" ", v.Topics)
	}
	return s
}
