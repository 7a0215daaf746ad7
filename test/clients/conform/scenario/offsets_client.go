package scenario

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// baseOffset makes committed offsets larger than 32 bits.
const baseOffset = 5_000_000_000

// partitionOffset is the committed offset of one partition.
type partitionOffset struct {
	partition   int32
	offset      int64
	leaderEpoch int32
	metadata    string
}

// at returns the offset baseOffset+n, without leader epoch and metadata.
func at(part int32, n int64) partitionOffset { return partitionOffset{part, baseOffset + n, -1, ""} }

type topicOffsets struct {
	topic   topicRef
	offsets []partitionOffset
}

func (t topicRef) offsets(offsets ...partitionOffset) topicOffsets { return topicOffsets{t, offsets} }

type topicPartitions struct {
	topic topicRef
	parts []int32
}

func (t topicRef) partitions(parts ...int32) topicPartitions { return topicPartitions{t, parts} }

// committer is the sender of a commit.
type committer struct {
	group, member, instance string
	generation              int32
	retention               time.Duration // only in v2 to v4; 0 means the server's default
}

// nonMember returns a committer that assigns its partitions itself.
func nonMember(group string) committer { return committer{group: group, generation: -1} }

// commitRequest returns an OffsetCommit request, with topic names or ids as the version requires.
func commitRequest(version int16, who committer, topics ...topicOffsets) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation, req.InstanceID = who.group, who.member, who.generation, nullIfEmpty(who.instance)
	if who.retention != 0 {
		req.RetentionTimeMillis = who.retention.Milliseconds()
	}
	for _, entry := range topics {
		t := kmsg.NewOffsetCommitRequestTopic()
		if version >= 10 {
			t.TopicID = entry.topic.id
		} else {
			t.Topic = entry.topic.name
		}
		for _, s := range entry.offsets {
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = s.partition, s.offset, s.leaderEpoch, &s.metadata
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

func (c *Conn) commitAs(version int16, who committer, topics ...topicOffsets) *kmsg.OffsetCommitResponse {
	return Do[*kmsg.OffsetCommitResponse](c, version, commitRequest(version, who, topics...))
}

// commitOffset commits one offset by topic name.
func (c *Conn) commitOffset(version int16, group, member string, generation int32, topic string, partition int32,
	offset int64) *kmsg.OffsetCommitResponse {
	who := committer{group: group, member: member, generation: generation}
	return c.commitAs(version, who, topicRef{name: topic}.offsets(partitionOffset{partition, offset, -1, ""}))
}

// offsetQuery is one group in an OffsetFetch request. Without topics it asks for all offsets.
type offsetQuery struct {
	group, member string
	epoch         int32
	topics        []topicPartitions
}

// query returns the offsetQuery of a client that is no member.
func query(group string, topics ...topicPartitions) offsetQuery {
	return offsetQuery{group: group, epoch: -1, topics: topics}
}

// fetchOffsets sends OffsetFetch. Versions before 8 take only one group.
func (c *Conn) fetchOffsets(version int16, stable bool, groups ...offsetQuery) *kmsg.OffsetFetchResponse {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = stable
	for _, a := range groups {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group, g.MemberID, g.MemberEpoch = a.group, nullIfEmpty(a.member), a.epoch
		for _, entry := range a.topics {
			t := kmsg.NewOffsetFetchRequestGroupTopic()
			t.Partitions = entry.parts
			if version >= 10 {
				t.TopicID = entry.topic.id
			} else {
				t.Topic = entry.topic.name
			}
			g.Topics = append(g.Topics, t)
			if version < 8 {
				old := kmsg.NewOffsetFetchRequestTopic()
				old.Topic, old.Partitions = t.Topic, t.Partitions
				req.Topics = append(req.Topics, old)
			}
		}
		if version < 8 {
			req.Group = a.group
		} else {
			req.Groups = append(req.Groups, g)
		}
	}
	return Do[*kmsg.OffsetFetchResponse](c, version, req)
}

func (c *Conn) fetchAllOffsets(group string, stable bool) *kmsg.OffsetFetchResponse {
	return c.fetchOffsets(8, stable, query(group))
}

// fetchOffsetsBothWays fetches offsets without and with RequireStable.
func (c *Conn) fetchOffsetsBothWays(group string, t topicRef, parts ...int32) {
	c.fetchOffsets(8, false, query(group, t.partitions(parts...)))
	c.fetchOffsets(8, true, query(group, t.partitions(parts...)))
}

// offsetIs reports whether a group has an offset. The offset -1 means none.
func (c *Conn) offsetIs(group string, t topicRef, part int32, want int64) bool {
	resp := c.fetchOffsets(8, false, query(group, t.partitions(part)))
	return resp.Groups[0].Topics[0].Partitions[0].Offset == want
}

func (c *Conn) deleteOffsets(group string, topics ...topicPartitions) *kmsg.OffsetDeleteResponse {
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = group
	for _, entry := range topics {
		t := kmsg.NewOffsetDeleteRequestTopic()
		t.Topic = entry.topic.name
		for _, n := range entry.parts {
			p := kmsg.NewOffsetDeleteRequestTopicPartition()
			p.Partition = n
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return Do[*kmsg.OffsetDeleteResponse](c, 0, req)
}
