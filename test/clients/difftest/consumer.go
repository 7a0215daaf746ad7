//go:build kafka && full

package difftest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	allConsumers = flag.Bool("consumers", false, "use consumer groups (KIP-848) in every sequence, not only in a third")
	allMigrate   = flag.Bool("migrations", false, "mix classic members and those of a consumer group in every sequence, not only in a sixth")
)

// consumerUse says how a sequence uses consumer groups. The zero value means not at all.
type consumerUse struct {
	enabled  bool
	migrates bool // the group also has classic members
	regexes  bool // members subscribe by regular expressions
	// assignor is the only one that members choose. Kafka breaks a tie between assignors by the order of hash maps.
	assignor string
}

func consumerUseOf(seed uint64) consumerUse {
	r := rand.New(rand.NewPCG(seed, 15))
	if *transactions || !*allConsumers && !*allMigrate && r.IntN(3) > 0 {
		return consumerUse{}
	}
	return consumerUse{
		enabled: true, migrates: (r.IntN(2) == 0 || *allMigrate) && !*restarts, assignor: []string{"range", "range", "range", "uniform"}[r.IntN(4)],
		regexes: r.IntN(3) == 0 && !timed(seed) && !bursting(seed) && !*restarts,
	}
}

// matchesNothing is a regular expression that matches only a part of the topics' names.
const matchesNothing = "dt-"

// consumerKinds lists the ops of sequences with consumer groups.
var consumerKinds = []opKind{
	{"consumerJoin", 22, 0, 1}, {"consumerHeartbeat", 36, 0, 1}, {"consumerLeave", 9, 0, 1}, {"consumerDescribe", 2, 0, 1},
	{"reconcileAll", 6, 0, 1}, {"commit", 12, 9, 10}, {"commit", 3, 2, 8}, {"fetch", 5, 7, 10}, {"describe", 1, 0, 6},
	{"list", 3, 3, 5}, {"deleteOffsets", 3, 0, 0}, {"delete", 2, 0, 3}, {"leave", 2, 0, 5}, {"heartbeat", 1, 0, 4},
}

// migrationKinds are added if the group also has classic members.
var migrationKinds = []opKind{
	{"join", 22, 0, 9}, {"joinFresh", 8, 0, 9}, {"sync", 14, 0, 5}, {"heartbeat", 12, 0, 4}, {"leave", 3, 0, 5}, {"rejoinAll", 6, 0, 9},
	{"describe", 4, 0, 6}, {"consumerLeave", 6, 0, 1},
}

// consumerTxnKinds are added in half of the sequences with consumer groups.
var consumerTxnKinds = []opKind{{"init", 6, 4, 5}, {"addOffsets", 6, 3, 4}, {"txnCommit", 6, 0, 4}, {"txnCommit", 14, 5, 6}, {"endTxn", 4, 3, 5}}

func (u consumerUse) kinds(r *rand.Rand) []opKind {
	kinds := consumerKinds
	if u.migrates {
		kinds = slices.Concat(kinds, migrationKinds)
	}
	if r.IntN(2) == 0 {
		kinds = slices.Concat(kinds, consumerTxnKinds)
	}
	if *restarts {
		kinds = slices.Concat(kinds, []opKind{{"crash", 8, 0, 0}})
	}
	return kinds
}

// consumerRequest returns a heartbeat without changes.
func (d *draw) consumerRequest() *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch, r.InstanceID = d.group(), d.member(), d.t.slots[d.o.slot].generation, d.instance()
	r.RebalanceTimeoutMillis = -1
	return r
}

func (d *draw) consumerJoin() kmsg.Request {
	r := d.consumerRequest()
	r.MemberEpoch, r.Topics = 0, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	r.MemberID = fmt.Sprint(pick(d, "a", "a", "a", "z"), d.o.slot)
	if r.InstanceID != nil { // a member keeps its instance id
		r.MemberID += *r.InstanceID
	}
	if d.misbehaves(15) {
		r.MemberID = ""
	}
	d.subscribe(r)
	if d.misbehaves(15) {
		r.Topics = pick(d, nil, d.t.slots[d.o.slot].assigned)
	}
	return r
}

func (d *draw) consumerHeartbeat() kmsg.Request {
	r, s := d.consumerRequest(), d.t.slots[d.o.slot]
	r.Topics = s.assigned
	if d.wellBehaved {
		return r
	}
	r.MemberEpoch = d.generation()
	r.Topics = pick(d, nil, nil, s.assigned, s.assigned, s.assigned, s.before, []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		[]kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: d.topicID(), Partitions: []int32{d.partition()}[:d.IntN(2)]}})
	if d.IntN(3) == 0 {
		d.subscribe(r)
		r.RebalanceTimeoutMillis = pick(d, r.RebalanceTimeoutMillis, -1)
	}
	return r
}

// subscribe fills the fields that a member sends when it joins, or when they change.
func (d *draw) subscribe(r *kmsg.ConsumerGroupHeartbeatRequest) {
	r.RebalanceTimeoutMillis = 60_000
	if d.s.timed && d.o.slot >= d.s.patientSlots {
		r.RebalanceTimeoutMillis = shortRebalance
	}
	r.SubscribedTopicNames = d.subscribedTopics()
	if d.s.consumers.regexes && d.IntN(2) == 0 {
		r.SubscribedTopicRegex = kmsg.StringPtr(pick(d, "dt-[ab]", "dt-[ab]", "dt-a", "dt-b|dt-missing", matchesNothing, "", "("))
		r.SubscribedTopicNames = pick(d, nil, []string{}, r.SubscribedTopicNames)
	}
	r.RackID = pick(d, nil, nil, kmsg.StringPtr("r1"), kmsg.StringPtr("r2"))
	r.ServerAssignor = pick(d, nil, &d.s.consumers.assignor)
	switch {
	case d.misbehaves(30):
		r.ServerAssignor = kmsg.StringPtr(pick(d, "", "sticky", "Range"))
	case d.misbehaves(30):
		r.RackID = kmsg.StringPtr(pick(d, "", " "))
	case d.misbehaves(30):
		r.SubscribedTopicNames = nil
	case d.misbehaves(30):
		r.RebalanceTimeoutMillis = pick[int32](d, -1, 1<<31-1)
	}
}

func (d *draw) subscribedTopics() []string {
	topics := pick(d, []string{"dt-a"}, []string{"dt-a"}, []string{"dt-a"}, []string{"dt-a", "dt-b"}, []string{"dt-b"}, []string{})
	if d.misbehaves(5) || d.s.changesTopics && d.IntN(2) == 0 {
		topics = append(topics, d.topic())
	}
	return topics
}

func (d *draw) consumerLeave() kmsg.Request {
	r := d.consumerRequest()
	r.MemberEpoch = -1
	if r.InstanceID != nil && d.IntN(3) > 0 || d.misbehaves(12) {
		r.MemberEpoch = -2
	}
	return r
}

func (d *draw) consumerDescribe() kmsg.Request {
	r, like := kmsg.NewPtrConsumerGroupDescribeRequest(), d.describe().(*kmsg.DescribeGroupsRequest)
	r.Groups, r.IncludeAuthorizedOperations = like.Groups, like.IncludeAuthorizedOperations
	return r
}

// consumerSubscription returns the metadata of a classic member that a consumer group can accept.
func (d *draw) consumerSubscription() []byte {
	m := kmsg.NewConsumerMemberMetadata()
	m.Version, m.Topics, m.Rack = int16(3-d.o.slot%4), d.subscribedTopics(), pick(d, nil, kmsg.StringPtr(""), kmsg.StringPtr("r1"))
	if d.misbehaves(2) { // the member is cooperative, and still owns a partition
		m.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: d.topic(), Partitions: []int32{int32(d.IntN(4))}}}
	}
	if d.misbehaves(10) {
		m.UserData = []byte("data")
	}
	return m.AppendTo(nil)
}

// consumerAssignment returns a classic leader's assignment for a slot. No two slots get the same partition.
func (d *draw) consumerAssignment(slot int) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	a.Version = int16(d.IntN(4))
	a.Topics = []kmsg.ConsumerMemberAssignmentTopic{{Topic: []string{"dt-a", "dt-b"}[slot/4], Partitions: []int32{int32(slot % 4)}}}
	switch {
	case d.misbehaves(25):
		a.UserData = []byte("state") // kcoord would accept a copy of the subscription's data
	case d.misbehaves(10):
		a.Topics[0].Topic = "dt-missing"
	case d.misbehaves(10):
		return nil
	}
	return a.AppendTo(nil)
}

// learnAssignment stores the identity and the assignment that a member of a consumer group has received.
func (t *target) learnAssignment(o *op, a answer) {
	r, ok := a.resp.(*kmsg.ConsumerGroupHeartbeatResponse)
	if !ok || r.ErrorCode != 0 || r.MemberID == nil || r.MemberEpoch < 0 {
		return
	}
	t.learnMemberID(*r.MemberID, a.op)
	s := &t.slots[o.slot]
	s.member, s.generation = *r.MemberID, r.MemberEpoch
	if r.Assignment != nil {
		s.before, s.assigned = s.assigned, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, topic := range r.Assignment.Topics {
			s.assigned = append(s.assigned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic.TopicID, Partitions: topic.Partitions})
		}
	}
}
