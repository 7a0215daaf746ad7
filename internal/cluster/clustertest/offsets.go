package clustertest

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// maxCommit is the most partitions of one topic that the fake broker accepts in one commit. It simulates Kafka's limit on the
// size of a batch.
const maxCommit = 10_000

// Offsets are the committed offsets of a group.
type Offsets map[entity.TopicPartition]cluster.Offset

// OffsetsOf returns the listed offsets as an Offsets map.
func OffsetsOf(list ...cluster.Offset) Offsets {
	all := Offsets{}
	for _, o := range list {
		all[o.TopicPartition()] = o
	}
	return all
}

// Sorted returns the offsets as a list.
func (o Offsets) Sorted() []cluster.Offset {
	return slices.SortedFunc(maps.Values(o), cluster.ByPartition)
}

func (b *Broker) offsetFetch(req *kmsg.OffsetFetchRequest) kmsg.Response {
	resp := new(kmsg.OffsetFetchResponse)
	if req.Version >= 8 {
		for _, asked := range req.Groups {
			resp.Groups = append(resp.Groups, b.fetchGroup(asked, req.RequireStable))
		}
		return resp
	}
	asked := kmsg.OffsetFetchRequestGroup{Group: req.Group}
	for _, t := range req.Topics {
		asked.Topics = append(asked.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	g := b.fetchGroup(asked, req.RequireStable)
	resp.ErrorCode = g.ErrorCode
	for _, from := range g.Topics {
		t := kmsg.OffsetFetchResponseTopic{Topic: from.Topic}
		for _, p := range from.Partitions {
			t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

func (b *Broker) fetchGroup(asked kmsg.OffsetFetchRequestGroup, requireStable bool) kmsg.OffsetFetchResponseGroup {
	g := kmsg.OffsetFetchResponseGroup{Group: asked.Group, ErrorCode: b.groupCode(kmsg.OffsetFetch, asked.Group)}
	if g.ErrorCode != 0 {
		return g
	}
	if asked.Topics == nil {
		asked.Topics = b.visiblePartitions(asked.Group)
	}
	for _, from := range asked.Topics {
		t := kmsg.OffsetFetchResponseGroupTopic{Topic: from.Topic}
		for _, number := range from.Partitions {
			p := kmsg.OffsetFetchResponseGroupTopicPartition{Partition: number, Offset: -1, LeaderEpoch: -1}
			switch o, has := b.Offsets[g.Group][entity.PartitionOf(t.Topic, number)]; {
			case b.Topics[t.Topic].IsHidden:
				p.ErrorCode = kerr.TopicAuthorizationFailed.Code
			case has && requireStable && b.Groups[g.Group].HasPending:
				p.ErrorCode = kerr.UnstableOffsetCommit.Code
			case has:
				p.Offset, p.LeaderEpoch, p.Metadata = o.Offset, o.LeaderEpoch, &o.Metadata
			}
			t.Partitions = append(t.Partitions, p)
		}
		g.Topics = append(g.Topics, t)
	}
	return g
}

// visiblePartitions lists the partitions in which a group has offsets, except those of hidden topics. The list is in reverse
// order, so that callers cannot rely on an order that Kafka does not promise.
func (b *Broker) visiblePartitions(id string) (topics []kmsg.OffsetFetchRequestGroupTopic) {
	for _, o := range slices.Backward(b.Offsets[id].Sorted()) {
		if b.Topics[o.Topic].IsHidden {
			continue
		}
		if len(topics) == 0 || topics[len(topics)-1].Topic != o.Topic {
			topics = append(topics, kmsg.OffsetFetchRequestGroupTopic{Topic: o.Topic})
		}
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, o.Partition)
	}
	return topics
}

// offsetCommit handles only commits without a member.
func (b *Broker) offsetCommit(req *kmsg.OffsetCommitRequest) kmsg.Response {
	resp := new(kmsg.OffsetCommitResponse)
	for _, asked := range req.Topics {
		t, name := kmsg.OffsetCommitResponseTopic{Topic: asked.Topic}, asked.Topic
		if req.Version >= 10 {
			t, name = kmsg.OffsetCommitResponseTopic{TopicID: asked.TopicID}, b.topicName(asked.TopicID)
		}
		for _, p := range asked.Partitions {
			o := cluster.Offset{Topic: name, Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: *p.Metadata}
			if req.Version < 6 {
				o.LeaderEpoch = -1
			}
			code := cmp.Or(codeIf(name == "", kerr.UnknownTopicID), codeIf(len(asked.Partitions) > maxCommit, kerr.InvalidCommitOffsetSize))
			if code == 0 {
				code = b.commit(req.Group, o)
			}
			t.Partitions = append(t.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

func (b *Broker) topicName(id [16]byte) string {
	for name, t := range b.Topics {
		if t.ID == id {
			return name
		}
	}
	return ""
}

func (b *Broker) commit(id string, o cluster.Offset) (code int16) {
	code = b.groupCode(kmsg.OffsetCommit, id)
	if code == kerr.OffsetMetadataTooLarge.Code && o.Metadata == "" {
		code = 0
	}
	g := b.Group(id)
	code = cmp.Or(code, b.partitionCode(o.Topic, o.Partition), codeIf(g.Type == cluster.ShareGroup, kerr.GroupIDNotFound), codeIf(len(g.Members) > 0, kerr.UnknownMemberID))
	if code != 0 {
		return code
	}
	if b.Offsets[id] == nil {
		b.Offsets[id] = Offsets{}
	}
	b.Offsets[id][o.TopicPartition()] = o
	return 0
}

func (b *Broker) offsetDelete(req *kmsg.OffsetDeleteRequest) kmsg.Response {
	g := b.Group(req.Group)
	resp := &kmsg.OffsetDeleteResponse{ErrorCode: cmp.Or(b.groupCode(kmsg.OffsetDelete, req.Group), codeIf(g.Type == "", kerr.GroupIDNotFound))}
	if resp.ErrorCode != 0 {
		return resp
	}
	for _, asked := range req.Topics {
		t := kmsg.OffsetDeleteResponseTopic{Topic: asked.Topic}
		for _, p := range asked.Partitions {
			code := cmp.Or(b.partitionCode(t.Topic, p.Partition), codeIf(len(g.Members) > 0 && g.Topic == t.Topic, kerr.GroupSubscribedToTopic))
			if code == 0 {
				delete(b.Offsets[req.Group], entity.PartitionOf(t.Topic, p.Partition))
			}
			t.Partitions = append(t.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}
