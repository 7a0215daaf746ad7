package scenario

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// consumer is the client's view of a member of a consumer group (KIP-848).
type consumer struct {
	c        *Conn
	group    string
	id       string
	instance string
	version  int16
	epoch    int32
	topics   []string
	assignor string
	timeout  time.Duration // the rebalance timeout
	owned    []kmsg.ConsumerGroupHeartbeatRequestTopic
}

// newConsumer returns a member that has its own connection and has not joined yet. It chooses its member id, so that
// assignors order the members predictably.
func (r *Run) newConsumer(group, id string) *consumer {
	return &consumer{c: r.Conn(id), group: group, id: r.ID(id), version: 1, timeout: 10 * time.Second}
}

// heartbeat sends a heartbeat with the member's ids and epoch, and stores the result. The function edit can add
// fields.
func (m *consumer) heartbeat(edit func(*kmsg.ConsumerGroupHeartbeatRequest)) *kmsg.ConsumerGroupHeartbeatResponse {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.RebalanceTimeoutMillis = m.group, m.id, m.epoch, -1
	if m.instance != "" {
		req.InstanceID = &m.instance
	}
	if edit != nil {
		edit(req)
	}
	resp := Do[*kmsg.ConsumerGroupHeartbeatResponse](m.c, m.version, req)
	if resp.ErrorCode != 0 {
		return resp
	}
	m.epoch = resp.MemberEpoch
	if resp.Assignment != nil {
		m.owned = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range resp.Assignment.Topics {
			m.owned = append(m.owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
	return resp
}

// join joins or rejoins the group with epoch 0.
func (m *consumer) join(topics ...string) *kmsg.ConsumerGroupHeartbeatResponse {
	m.epoch, m.topics, m.owned = 0, topics, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return m.fullHeartbeat()
}

// ping sends a heartbeat without changes.
func (m *consumer) ping() *kmsg.ConsumerGroupHeartbeatResponse { return m.heartbeat(nil) }

// ack reports that the member owns its latest assignment.
func (m *consumer) ack() *kmsg.ConsumerGroupHeartbeatResponse {
	return m.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.Topics = m.owned })
}

// fullHeartbeat sends all fields, as a client does after a lost response. The response contains the whole assignment.
func (m *consumer) fullHeartbeat() *kmsg.ConsumerGroupHeartbeatResponse {
	return m.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) {
		req.RebalanceTimeoutMillis = int32(m.timeout.Milliseconds())
		req.SubscribedTopicNames, req.Topics = m.topics, m.owned
		if m.assignor != "" {
			req.ServerAssignor = &m.assignor
		}
	})
}

// leave leaves the group. The epoch is -1, or -2 for a static member that will return.
func (m *consumer) leave(epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
	m.epoch = epoch
	return m.ping()
}

// count returns the number of partitions in the latest assignment.
func (m *consumer) count() (n int) {
	for _, t := range m.owned {
		n += len(t.Partitions)
	}
	return n
}

// commit commits one offset with an epoch.
func (m *consumer) commit(version int16, epoch int32, t topicRef, partition int32, offset int64) {
	m.c.commitAs(version, committer{group: m.group, member: m.id, generation: epoch}, t.offsets(partitionOffset{partition, offset, -1, ""}))
}

// fetchAsMember fetches one offset with a member id and an epoch.
func (c *Conn) fetchAsMember(version int16, group string, member *string, epoch int32, topic topicRef,
	partition int32) *kmsg.OffsetFetchResponse {
	req := kmsg.NewPtrOffsetFetchRequest()
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.MemberID, g.MemberEpoch = group, member, epoch
	t := kmsg.NewOffsetFetchRequestGroupTopic()
	if version < 10 {
		t.Topic = topic.name
	} else {
		t.TopicID = topic.id
	}
	t.Partitions = []int32{partition}
	g.Topics = append(g.Topics, t)
	req.Groups = append(req.Groups, g)
	return Do[*kmsg.OffsetFetchResponse](c, version, req)
}

// reconnectConsumers opens new connections after a restart.
func reconnectConsumers(members ...*consumer) {
	for _, m := range members {
		m.c = m.c.reopen()
	}
}

// awaitAssignmentInterval waits until the coordinator may compute the next assignment. See
// group.consumer.assignment.interval.ms.
func (r *Run) awaitAssignmentInterval() { r.Sleep(1100 * time.Millisecond) }

// awaitAssignment sends heartbeats until all members are in an epoch and own a total number of partitions.
func (r *Run) awaitAssignment(epoch int32, partitions int, members ...*consumer) {
	r.Until(fmt.Sprintf("%d members share %d partitions in epoch %d", len(members), partitions, epoch), func() bool {
		n, ok := 0, true
		for _, m := range members {
			resp := m.ack()
			ok = ok && resp.ErrorCode == 0 && resp.Assignment == nil && m.epoch == epoch
			n += m.count()
		}
		return ok && n == partitions
	})
}

// notePartitionCounts notes how many partitions each member owns.
func (r *Run) notePartitionCounts(members ...*consumer) {
	var s []string
	for _, m := range members {
		s = append(s, fmt.Sprintf("%s %d", r.showText(m.id), m.count()))
	}
	r.Note("partitions: %s", strings.Join(s, ", "))
}

// awaitTopicsKnown waits until the group coordinator knows some topics, which have a total number of partitions.
func (r *Run) awaitTopicsKnown(group string, partitions int, topics ...string) {
	r.awaitGroupCoordinator(group)
	n := 0
	r.UntilStarted("the coordinator knows the topics", func() bool {
		n++
		m := &consumer{c: r.Conn("admin"), group: r.ID(fmt.Sprintf("probe%d", n)), id: r.ID("probe"), version: 1, timeout: time.Second}
		if code := m.join(topics...).ErrorCode; code == kerr.UnsupportedVersion.Code {
			r.checkCode("joining", code)
		}
		got := m.count()
		m.leave(-1)
		return got == partitions
	})
}

func (c *Conn) describeConsumerGroups(version int16, groups ...string) *kmsg.ConsumerGroupDescribeResponse {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = groups
	return Do[*kmsg.ConsumerGroupDescribeResponse](c, version, req)
}

// noteGroupTypes notes the groups of this run that ListGroups returns, except for those of awaitTopicsKnown.
func (c *Conn) noteGroupTypes(what string, types, states []string) {
	req := kmsg.NewPtrListGroupsRequest()
	req.TypesFilter, req.StatesFilter = types, states
	var resp *kmsg.ListGroupsResponse
	c.r.Quiet(func() { resp = Do[*kmsg.ListGroupsResponse](c, 5, req) })
	var lines []string
	for _, g := range resp.Groups {
		if name, ours := strings.CutPrefix(g.Group, c.r.prefix); ours && !strings.HasPrefix(name, "probe") {
			lines = append(lines, fmt.Sprintf("%s type=%s state=%s protocol=%q", name, g.GroupType, g.GroupState, g.ProtocolType))
		}
	}
	slices.Sort(lines)
	c.r.Note("ListGroups v5, %s: %s %v", what, showCode(resp.ErrorCode), lines)
}

// consumerHeartbeat sends a heartbeat without a consumer. Epoch 0 joins, and epoch -1 leaves.
func (c *Conn) consumerHeartbeat(group, member string, epoch int32, topics ...topicRef) *kmsg.ConsumerGroupHeartbeatResponse {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = group, member, epoch
	if epoch == 0 {
		req.RebalanceTimeoutMillis, req.Topics = 10000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range topics {
			req.SubscribedTopicNames = append(req.SubscribedTopicNames, t.name)
		}
	}
	return Do[*kmsg.ConsumerGroupHeartbeatResponse](c, 1, req)
}

// joinConsumerGroup joins a consumer group, waits for a number of partitions, and returns the member's epoch.
func (c *Conn) joinConsumerGroup(group, member string, partitions int, topics ...topicRef) int32 {
	var epoch int32
	owned := -1
	c.r.Until(fmt.Sprintf("%s has %d partitions", member, partitions), func() bool {
		if owned >= 0 {
			time.Sleep(100 * time.Millisecond)
			topics = nil
		}
		resp := c.consumerHeartbeat(group, member, epoch, topics...)
		if resp.ErrorCode != 0 {
			c.r.Fail("heartbeat: %s", showCode(resp.ErrorCode))
		}
		epoch, owned = resp.MemberEpoch, max(owned, 0)
		if resp.Assignment != nil {
			owned = 0
			for _, t := range resp.Assignment.Topics {
				owned += len(t.Partitions)
			}
		}
		return owned == partitions
	})
	return epoch
}

// subscribe changes a member's topics.
func (m *consumer) subscribe(topics ...string) {
	m.topics = append([]string{}, topics...)
	m.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.SubscribedTopicNames = m.topics })
}

// subscribeRegex changes a member's regular expression. With epoch 0 the member joins.
func (m *consumer) subscribeRegex(regex string) {
	m.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) {
		req.SubscribedTopicRegex = &regex
		if m.epoch == 0 {
			req.RebalanceTimeoutMillis, req.Topics, req.ServerAssignor = 60000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}, &m.assignor
		}
	})
}

// as returns the member as the sender of a commit with an epoch.
func (m *consumer) as(epoch int32) committer {
	return committer{group: m.group, member: m.id, instance: m.instance, generation: epoch}
}

// presetConsumerGroup changes settings of a group that does not exist yet, and waits until they apply. The transcript
// shows nothing. Only the heartbeat interval is visible to members, so a temporary one marks the change.
func (r *Run) presetConsumerGroup(group string, settings ...string) {
	r.Quiet(func() {
		probe := r.newConsumer(group, "probe")
		isMarked := func() bool { return probe.join([]string{}...).HeartbeatIntervalMillis == 500 }
		r.configureGroup(group, append(settings, "consumer.heartbeat.interval.ms=500")...)
		r.Until("the settings apply", isMarked)
		r.configureGroup(group, "consumer.heartbeat.interval.ms")
		r.Until("the default interval applies", func() bool { return !isMarked() })
		probe.leave(-1)
		probe.c.deleteGroups(2, group)
	})
}

// calmGroup is a group whose responses do not depend on timers: its sessions are long, and it computes each assignment
// at once.
type calmGroup struct {
	r  *Run
	id string
	t  topicRef // has four partitions
}

// newCalmGroup returns a simple group with one offset, which keeps the retention check from deleting it. The settings
// override those that make it calm.
func (r *Run) newCalmGroup(settings ...string) calmGroup {
	g := calmGroup{r: r, id: r.ID("g")}
	r.Quiet(func() {
		g.t = r.newTopic("t", 4)
		r.awaitTopicsKnown(g.id, 4, g.t.name)
		r.configureGroup(g.id, "consumer.assignment.interval.ms=0")
		r.configureGroup(g.id, append(settings, "consumer.heartbeat.interval.ms=500")...)
		probe := r.newConsumer(g.id, "probe")
		r.Until("the settings apply", func() bool { return probe.join(g.t.name).HeartbeatIntervalMillis == 500 })
		probe.leave(-1)
		probe.c.deleteGroups(2, g.id)
		r.newGroupWithOffset("g")
	})
	return g
}

// consumer returns a member that prefers the range assignor and has not joined yet. The instance id may be empty.
func (g calmGroup) consumer(id, instance string) *consumer {
	m := g.r.newConsumer(g.id, id)
	m.instance, m.assignor, m.timeout = instance, "range", time.Minute
	return m
}

// stableConsumers returns the members m1 and m2. m1 owns partitions 0 and 1 since epoch 2, and m2 owns the others since
// epoch 3.
func (g calmGroup) stableConsumers(instance1, instance2 string) (m1, m2 *consumer) {
	m1, m2 = g.consumer("m1", instance1), g.consumer("m2", instance2)
	g.r.Quiet(func() {
		m1.join(g.t.name)
		m2.join(g.t.name)
	})
	g.r.awaitAssignment(3, 4, m1, m2)
	return m1, m2
}

// note notes the state of the consumer group, more briefly than its description.
func (g calmGroup) note() {
	var d kmsg.ConsumerGroupDescribeResponseGroup
	g.r.Quiet(func() { d = g.r.Conn("admin").describeConsumerGroups(1, g.id).Groups[0] })
	if d.ErrorCode != 0 {
		g.r.Note("no consumer group: %s", showCode(d.ErrorCode))
		return
	}
	show := func(a kmsg.Assignment) string {
		var topics []string
		for _, t := range a.TopicPartitions {
			topics = append(topics, g.r.showText(t.Topic)+g.r.show(t.Partitions))
		}
		slices.Sort(topics)
		return fmt.Sprint(topics)
	}
	var members []string
	for _, m := range d.Members {
		members = append(members, fmt.Sprintf("; %s of type %d in epoch %d has %s of %s", g.r.showText(m.MemberID), m.MemberType, m.MemberEpoch,
			show(m.Assignment), show(m.TargetAssignment)))
	}
	slices.Sort(members)
	g.r.Note("%s, epoch %d, %s assignment of epoch %d%s", d.State, d.Epoch, d.AssignorName, d.AssignmentEpoch, strings.Join(members, ""))
}

// awaitMembers waits until the consumer group has a number of members.
func (g calmGroup) awaitMembers(n int) {
	g.r.Until(fmt.Sprintf("the group has %d members", n), func() bool {
		return len(g.r.Conn("admin").describeConsumerGroups(1, g.id).Groups[0].Members) == n
	})
}
