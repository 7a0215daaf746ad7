package scenario

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type subtopologyInfo = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology

// streamsMember is the client's view of a member of a streams group (KIP-1071).
type streamsMember struct {
	c        *Conn
	group    string
	id       string
	instance string
	process  string
	version  int16
	epoch    int32
	seen     int32 // the epoch of the latest endpoints
	topology *kmsg.StreamsGroupHeartbeatRequestTopology
	timeout  time.Duration // the rebalance timeout
	host     string        // of its endpoint; empty: none
	active   []kmsg.TaskIDs
	standby  []kmsg.TaskIDs
	warmup   []kmsg.TaskIDs
}

// newStreamsMember returns a member that has its own connection and process, and has not joined yet.
func (r *Run) newStreamsMember(group, id string, subs ...subtopologyInfo) *streamsMember {
	return &streamsMember{c: r.Conn(id), group: group, id: r.ID(id), process: "process of " + id, version: 1, seen: -1,
		timeout: 10 * time.Second, topology: newTopology(0, subs...)}
}

func newTopology(epoch int32, subs ...subtopologyInfo) *kmsg.StreamsGroupHeartbeatRequestTopology {
	t := kmsg.NewStreamsGroupHeartbeatRequestTopology()
	t.Epoch, t.Subtopologies = epoch, subs
	return &t
}

// subtopology returns a subtopology that reads topics.
func subtopology(id string, sources ...string) subtopologyInfo {
	s := kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
	s.SubtopologyID, s.SourceTopics = id, sources
	return s
}

// internalTopic describes an internal topic. With 0 partitions, the coordinator decides their number.
func internalTopic(name string, partitions int32, configs ...string) kmsg.TopicInfo {
	t := kmsg.NewTopicInfo()
	t.Topic, t.NumPartitions = name, partitions
	for i := 0; i < len(configs); i += 2 {
		c := kmsg.NewTopicInfoConfig()
		c.Key, c.Value = configs[i], configs[i+1]
		t.Configs = append(t.Configs, c)
	}
	return t
}

// countingTopology counts by another key. Subtopology 0 writes a repartition topic, and subtopology 1 keeps a store.
func countingTopology(r *Run, in string) []subtopologyInfo {
	a, b := subtopology("0", in), subtopology("1")
	a.RepartitionSinkTopics = []string{r.ID("app-repartition")}
	b.RepartitionSourceTopics = []kmsg.TopicInfo{internalTopic(r.ID("app-repartition"), 0, "cleanup.policy", "delete")}
	b.StateChangelogTopics = []kmsg.TopicInfo{internalTopic(r.ID("app-changelog"), 0, "cleanup.policy", "compact")}
	return []subtopologyInfo{a, b}
}

// statefulSubtopology reads a topic and keeps a store.
func statefulSubtopology(r *Run, id, in string) subtopologyInfo {
	s := subtopology(id, in)
	s.StateChangelogTopics = []kmsg.TopicInfo{internalTopic(r.ID("app-store-"+id), 0, "cleanup.policy", "compact")}
	return s
}

// heartbeat sends a heartbeat with the member's ids and epoch, and stores the result. The function edit can add
// fields. Null lists of tasks differ from empty ones, so a note shows them.
func (m *streamsMember) heartbeat(edit func(*kmsg.StreamsGroupHeartbeatRequest)) *kmsg.StreamsGroupHeartbeatResponse {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.EndpointInformationEpoch = m.group, m.id, m.epoch, m.seen
	if m.instance != "" {
		req.InstanceID = &m.instance
	}
	if edit != nil {
		edit(req)
	}
	resp := Do[*kmsg.StreamsGroupHeartbeatResponse](m.c, m.version, req)
	if resp.ErrorCode != 0 {
		return resp
	}
	m.epoch = resp.MemberEpoch
	r := m.c.r
	if resp.ActiveTasks != nil && resp.StandbyTasks != nil && resp.WarmupTasks != nil {
		m.active, m.standby, m.warmup = resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks
	} else if resp.ActiveTasks == nil && resp.StandbyTasks == nil && resp.WarmupTasks == nil {
		r.Note("tasks stay")
	} else {
		r.Note("some kinds of tasks are null: active %t standby %t warm-up %t", resp.ActiveTasks == nil, resp.StandbyTasks == nil, resp.WarmupTasks == nil)
	}
	if resp.PartitionsByUserEndpoint != nil {
		m.seen = resp.EndpointInformationEpoch
		r.Note("endpoints: %s", showEndpoints(r, resp))
	}
	return resp
}

// showEndpoints formats the endpoints of a response, with their hosts and ports.
func showEndpoints(r *Run, resp *kmsg.StreamsGroupHeartbeatResponse) string {
	var s []string
	for _, e := range resp.PartitionsByUserEndpoint {
		var t []string
		for _, p := range e.ActivePartitions {
			t = append(t, fmt.Sprintf("%s%v", p.Topic, p.Partitions))
		}
		for _, p := range e.StandbyPartitions {
			t = append(t, fmt.Sprintf("standby %s%v", p.Topic, p.Partitions))
		}
		slices.Sort(t)
		s = append(s, fmt.Sprintf("%s:%d %v", e.UserEndpoint.Host, e.UserEndpoint.Port, t))
	}
	slices.Sort(s)
	return r.showText(fmt.Sprint(s))
}

// join joins or rejoins the group with epoch 0.
func (m *streamsMember) join() *kmsg.StreamsGroupHeartbeatResponse {
	m.epoch, m.active, m.standby, m.warmup = 0, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	return m.heartbeat(func(req *kmsg.StreamsGroupHeartbeatRequest) { m.all(req); req.Topology = m.topology })
}

// all sets the fields that a client sends when it joins, and after a lost response.
func (m *streamsMember) all(req *kmsg.StreamsGroupHeartbeatRequest) {
	req.RebalanceTimeoutMillis, req.ProcessID = int32(m.timeout.Milliseconds()), &m.process
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = m.active, m.standby, m.warmup
	req.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{}
	if m.host != "" {
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: m.host, Port: 8080}
	}
}

// ping sends a heartbeat without changes.
func (m *streamsMember) ping() *kmsg.StreamsGroupHeartbeatResponse { return m.heartbeat(nil) }

// full sends all fields except the topology.
func (m *streamsMember) full() *kmsg.StreamsGroupHeartbeatResponse { return m.heartbeat(m.all) }

// ack reports that the member runs its latest tasks.
func (m *streamsMember) ack() *kmsg.StreamsGroupHeartbeatResponse {
	return m.heartbeat(func(req *kmsg.StreamsGroupHeartbeatRequest) {
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = m.active, m.standby, m.warmup
	})
}

// leave leaves the group. The epoch is -1, or -2 for a static member that will return.
func (m *streamsMember) leave(epoch int32) *kmsg.StreamsGroupHeartbeatResponse {
	m.epoch = epoch
	return m.ping()
}

func countTasks(tasks []kmsg.TaskIDs) (n int) {
	for _, t := range tasks {
		n += len(t.Partitions)
	}
	return n
}

// awaitTasks sends heartbeats until all members are in an epoch and have total numbers of active and standby tasks.
func (r *Run) awaitTasks(epoch int32, active, standby int, members ...*streamsMember) {
	when := fmt.Sprintf("epoch %d", epoch)
	if r.hidesEpochs {
		when = "a later epoch"
	}
	r.Until(fmt.Sprintf("%d members share %d active and %d standby tasks in %s", len(members), active, standby, when), func() bool {
		a, s, ok := 0, 0, true
		for _, m := range members {
			resp := m.ack()
			ok = ok && resp.ErrorCode == 0 && resp.ActiveTasks == nil && len(resp.Status) == 0 && (m.epoch == epoch || r.hidesEpochs && m.epoch > epoch) && m.epoch == members[0].epoch
			a += countTasks(m.active)
			s += countTasks(m.standby)
		}
		return ok && a == active && s == standby
	})
	for _, m := range members {
		r.Note("%s: %s", r.showText(m.id), m.tasks())
	}
}

// tasks formats the member's tasks.
func (m *streamsMember) tasks() string {
	list := func(tasks []kmsg.TaskIDs) string {
		var s []string
		for _, t := range tasks {
			for _, p := range t.Partitions {
				s = append(s, fmt.Sprintf("%s_%d", t.SubtopologyID, p))
			}
		}
		slices.Sort(s)
		return fmt.Sprint(s)
	}
	return fmt.Sprintf("active %s standby %s warm-up %s", list(m.active), list(m.standby), list(m.warmup))
}

// awaitStreamsTopics waits until the group coordinator answers and knows the topics.
func (r *Run) awaitStreamsTopics(group string, topics ...string) {
	r.awaitGroupCoordinator(group)
	n := 0
	r.UntilStarted("the coordinator knows the topics", func() bool {
		n++
		m := r.newStreamsMember(r.ID(fmt.Sprintf("probe%d", n)), "probe", subtopology("0", topics...))
		resp := m.join()
		m.leave(-1)
		return resp.ErrorCode == 0 && len(resp.Status) == 0 && countTasks(resp.ActiveTasks) > 0
	})
}

// keepAlive sends heartbeats that the transcript does not show.
func (r *Run) keepAlive(members ...*streamsMember) {
	r.Quiet(func() {
		for _, m := range members {
			m.ping()
		}
	})
}

// keepGroup commits an offset, because an empty group without offsets may be deleted at any time.
func (m *streamsMember) keepGroup(topic string) {
	m.c.r.Quiet(func() {
		m.c.commitAs(9, committer{group: m.group, member: m.id, generation: m.epoch}, topicRef{name: topic}.offsets(at(0, 1)))
	})
}

// describeStreamsGroups describes streams groups.
func (c *Conn) describeStreamsGroups(version int16, groups ...string) *kmsg.StreamsGroupDescribeResponse {
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups = groups
	return Do[*kmsg.StreamsGroupDescribeResponse](c, version, req)
}

// setGroupSetting changes settings of a group, and waits until they apply. The arguments are names and values in turn.
func (r *Run) setGroupSetting(group string, kv ...string) {
	c := r.Conn("admin")
	r.Note("group setting: %v", kv)
	r.Quiet(func() {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		res := kmsg.NewIncrementalAlterConfigsRequestResource()
		res.ResourceType, res.ResourceName = 32, group
		for i := 0; i < len(kv); i += 2 {
			cf := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
			cf.Name, cf.Value = kv[i], &kv[i+1]
			res.Configs = append(res.Configs, cf)
		}
		req.Resources = append(req.Resources, res)
		if resp := Do[*kmsg.IncrementalAlterConfigsResponse](c, 1, req); resp.Resources[0].ErrorCode != 0 {
			r.Fail("group settings: %s", showCode(resp.Resources[0].ErrorCode))
		}
	})
	r.Until("the setting can be read", func() bool {
		req := kmsg.NewPtrDescribeConfigsRequest()
		res := kmsg.NewDescribeConfigsRequestResource()
		res.ResourceType, res.ResourceName = 32, group
		req.Resources = append(req.Resources, res)
		n := 0
		for _, x := range Do[*kmsg.DescribeConfigsResponse](c, 4, req).Resources {
			for _, cf := range x.Configs {
				for i := 0; i < len(kv); i += 2 {
					if cf.Name == kv[i] && cf.Value != nil && *cf.Value == kv[i+1] {
						n++
					}
				}
			}
		}
		return n == len(kv)/2
	})
	time.Sleep(500 * time.Millisecond) // the coordinator reads the change later
}

// noteInternalTopics notes the partitions and the settings of internal topics.
func (r *Run) noteInternalTopics(names ...string) {
	c := r.Conn("admin")
	for _, name := range names {
		var line string
		r.Quiet(func() {
			req := kmsg.NewPtrMetadataRequest()
			t := kmsg.NewMetadataRequestTopic()
			t.Topic = &name
			req.Topics = append(req.Topics, t)
			got := Do[*kmsg.MetadataResponse](c, 12, req).Topics[0]
			line = fmt.Sprintf("%s partitions=%d internal=%t", showCode(got.ErrorCode), len(got.Partitions), got.IsInternal)
			if got.ErrorCode != 0 {
				return
			}
			dc := kmsg.NewPtrDescribeConfigsRequest()
			res := kmsg.NewDescribeConfigsRequestResource()
			res.ResourceType, res.ResourceName = kmsg.ConfigResourceTypeTopic, name
			res.ConfigNames = []string{"cleanup.policy"}
			dc.Resources = append(dc.Resources, res)
			for _, cf := range Do[*kmsg.DescribeConfigsResponse](c, 4, dc).Resources[0].Configs {
				line += " " + cf.Name + "=" + *cf.Value
			}
		})
		r.Note("topic %s: %s", r.showText(name), line)
	}
}
