package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
)

// noMetadata is an empty string. All partitions without metadata point to it.
var noMetadata = ""

// FetchMemory contains the memory of a response to Fetch. The caller owns it, and can use it again for a later
// response.
type FetchMemory struct {
	group    kmsg.OffsetFetchResponseGroup
	topics   []kmsg.OffsetFetchResponseGroupTopic
	parts    []kmsg.OffsetFetchResponseGroupTopicPartition // partitions of all topics
	metadata []string                                      // metadata of all partitions
}

// begin starts a response with space for a number of topics and partitions.
func (m *FetchMemory) begin(group string, topics, parts int) *kmsg.OffsetFetchResponseGroup {
	m.group = kmsg.OffsetFetchResponseGroup{Group: group}
	m.topics, m.parts, m.metadata = slices.Grow(m.topics[:0], topics), slices.Grow(m.parts[:0], parts), m.metadata[:0]
	return &m.group
}

// Reset clears the response, so that its memory can be used again. If the memory has room for more than parts partitions, Reset
// frees it instead.
func (m *FetchMemory) Reset(parts int) {
	if cap(m.parts) > parts || cap(m.topics) > parts {
		*m = FetchMemory{}
		return
	}
	clear(m.topics)
	clear(m.parts)
	clear(m.metadata)
	m.group = kmsg.OffsetFetchResponseGroup{}
}

// add adds a partition to the last topic. There must be space for it.
func (m *FetchMemory) add(p kmsg.OffsetFetchResponseGroupTopicPartition, metadata string) {
	p.Metadata = &noMetadata
	if metadata != "" {
		if len(m.metadata) == 0 { // allocate the whole slice now, because partitions will point into it
			m.metadata = slices.Grow(m.metadata, cap(m.parts))
		}
		m.metadata = append(m.metadata, metadata)
		p.Metadata = &m.metadata[len(m.metadata)-1]
	}
	m.parts = append(m.parts, p)
	t := &m.topics[len(m.topics)-1]
	t.Partitions = m.parts[len(m.parts)-len(t.Partitions)-1 : len(m.parts) : len(m.parts)]
}

// fetch returns committed offsets. If the group does not exist, it has no offsets, and that is not an error.
func (m *Machine) fetch(e *entry, r Fetch, _ *output) *kmsg.OffsetFetchResponseGroup {
	if e.members != nil {
		if code := e.members.MayFetch(r.MemberID, r.MemberEpoch); code != none {
			return refuseFetch(r, code)
		}
	}
	if m.withholdsAny(e, r) {
		return refuseFetch(r, coordinatorLoadInProgress)
	}
	g, mem := m.hard.Group(e.id), r.Memory
	if mem == nil {
		mem = &FetchMemory{}
	}
	if r.Topics == nil {
		resp := mem.all(g, r)
		resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool { return m.isHidden(e, t.Topic) })
		return resp
	}
	n := 0
	for i := range r.Topics {
		n += len(r.Topics[i].Partitions)
	}
	resp := mem.begin(r.Group, len(r.Topics), n)
	for i := range r.Topics {
		t := &r.Topics[i]
		mem.topics = append(mem.topics, kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID})
		visible := g
		if t.TopicID == [16]byte{} && m.isHidden(e, t.Topic) {
			visible = nil
		}
		for _, p := range t.Partitions {
			o := state.Offset{Offset: -1, LeaderEpoch: -1}
			if visible != nil {
				if c, has := visible.Offset(t.Topic, p); has && !isOtherTopic(c.TopicID, t.TopicID) {
					o = c
				}
			}
			mem.offset(visible, r, t.Topic, p, &o)
		}
	}
	resp.Topics = mem.topics
	return resp
}

// isOtherTopic reports whether an offset belongs to a deleted topic with the same name as the requested topic. It compares the
// topic ids (OffsetFetch v10). If either id is missing, it returns false, like Kafka's isMismatchedTopicId.
func isOtherTopic(stored, requested [16]byte) bool {
	var unknown [16]byte
	return stored != requested && stored != unknown && requested != unknown
}

// all returns every committed offset of a group, sorted by topic and partition. It omits partitions that only have a pending
// offset.
func (m *FetchMemory) all(g *state.Group, r Fetch) *kmsg.OffsetFetchResponseGroup {
	if g == nil {
		return m.begin(r.Group, 0, 0)
	}
	resp := m.begin(r.Group, 1, g.Offsets())
	g.EachOffset(func(topic string, partition int32, o state.Offset) {
		if n := len(m.topics); n == 0 || m.topics[n-1].Topic != topic {
			m.topics = append(m.topics, kmsg.OffsetFetchResponseGroupTopic{Topic: topic})
		}
		m.offset(g, r, topic, partition, &o)
	})
	resp.Topics = m.topics
	return resp
}

// offset adds a partition with its committed offset to the response. If the request requires stable offsets and the partition has
// a pending offset, it adds an error instead.
func (m *FetchMemory) offset(g *state.Group, r Fetch, topic string, partition int32, o *state.Offset) {
	if r.RequireStable && g != nil && g.HasPending(topic, partition) {
		m.add(kmsg.OffsetFetchResponseGroupTopicPartition{
			Partition: partition, Offset: -1, LeaderEpoch: -1, ErrorCode: unstableOffsetCommit,
		}, "")
		return
	}
	m.add(kmsg.OffsetFetchResponseGroupTopicPartition{Partition: partition, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch}, o.Metadata)
}

func refuseFetch(r Fetch, code int16) *kmsg.OffsetFetchResponseGroup {
	resp := kmsg.NewOffsetFetchResponseGroup()
	resp.Group, resp.ErrorCode = r.Group, code
	return &resp
}

// Copy asks for a group's committed offsets and one of its private records, whoever owns the group. It does not count
// as a use of the group. The response is a Copied.
type Copy struct{ Group, Label string }

// Entity implements Request.
func (r Copy) Entity() (string, bool) { return r.Group, true }

// Copied is the response to Copy.
type Copied struct {
	Offsets   []OffsetChange // sorted; the field New holds the committed offset
	Record    []byte         // the requested private record; nil if there is none
	Committed time.Time      // commit time of the latest offset

	Exists        bool // the group has members, offsets or other records of Kafka's
	IsNew         bool // the broker had no such group when kcoord created it; lost in a restart
	IsMoving      bool
	IsConsumer    bool // it is a consumer group of KIP-848
	IsQuarantined bool

	// These fields are only set for a consumer group.
	Epoch   int32
	Members int
}

// change is a kind of change of a group's committed offsets. Higher values are more urgent.
type change uint8

const (
	unchanged change = iota
	advanced
	wentBack // an offset was reset or deleted, so an outdated copy at the broker would skip records
)

// report passes a change of a group to Env.Changed. It skips the changes that come from loading the
// group.
func (m *Machine) report(e *entry, g *state.Group, c change) {
	if g != nil && g.Resets() != e.resets {
		if g.Resets() > e.resets {
			c = wentBack
		}
		e.resets = g.Resets()
	}
	m.history.markUnsampled(e)
	if c > e.reported && e.InMemory {
		e.reported = c
		m.env.Changed(e.id, c == wentBack)
	}
}

func (m *Machine) copy(e *entry, r Copy) Copied {
	e.reported = unchanged
	c := Copied{
		Record: e.own.Record(r.Label), Exists: e.exists(), IsNew: e.own.WasNew(), IsMoving: e.own.Move() != nil, IsQuarantined: e.quarantined,
		IsConsumer: e.kind == kindConsumer,
	}
	if g := e.consumer(); g != nil {
		c.Epoch, c.Members = g.Epoch(), g.MemberCount()
	}
	if g := m.hard.Group(e.id); g != nil {
		c.Offsets = make([]OffsetChange, 0, g.Offsets())
		g.EachOffset(func(topic string, partition int32, o state.Offset) {
			c.Offsets = append(c.Offsets, OffsetChange{Topic: topic, Partition: partition, New: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata})
			if o.Committed.After(c.Committed) {
				c.Committed = o.Committed
			}
		})
	}
	return c
}
