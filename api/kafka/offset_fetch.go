package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

// offsetFetch handles OffsetFetch requests. Differences between versions:
//
//	0     UNKNOWN_TOPIC_OR_PARTITION for a partition without an offset, as when Kafka kept them in ZooKeeper
//	1     error codes only in partitions
//	2     null instead of topics asks for all offsets
//	5     leader epochs
//	7     RequireStable (KIP-447)
//	8     several groups; before: one
//	9     member id and epoch (KIP-848)
//	10    topics have ids instead of names
//
// Topics that are given by name need not exist, because the group may still have their offsets. If there is no offset,
// the response contains -1.
func (k *call) offsetFetch(body []byte) error {
	if err := k.decodeFetch(body); err != nil {
		return err
	}
	f := &k.fetch
	if k.version >= 10 {
		k.resolveTopicIDs()
	}
	if slices.ContainsFunc(f.groups, func(g kmsg.OffsetFetchRequestGroup) bool { return g.Topics == nil }) {
		k.c.fillWindow(k)
	}
	if len(f.groups) == 1 {
		k.ask(group.Fetch{OffsetFetchRequestGroup: &f.groups[0], RequireStable: f.requireStable, Memory: &f.groupMemory}, offsetFetchResponse)
		return nil
	}
	reqs := make([]group.Request, 0, len(f.groups))
	f.groupMemories = make([]*group.FetchMemory, 0, len(f.groups))
	for i := range f.groups {
		m := groupMemories.Get().(*group.FetchMemory)
		f.groupMemories = append(f.groupMemories, m)
		reqs = append(reqs, group.Fetch{OffsetFetchRequestGroup: &f.groups[i], RequireStable: f.requireStable, Memory: m})
	}
	k.askAll(reqs, offsetFetchResponse)
	return nil
}

func offsetFetchResponse(k *call, resp group.Response, err error) kmsg.Response {
	out := &k.fetch.response
	for i := range k.fetch.groups {
		p := part{resp, err}
		if k.parts != nil {
			p = k.partOr(i, err)
		}
		out.Groups = append(out.Groups, k.groupResponse(i, p))
	}
	if k.version < 8 {
		k.moveGroupToTop(out)
	}
	return out
}

// groupResponse returns the response for the group with index i in the request.
func (k *call) groupResponse(i int, p part) kmsg.OffsetFetchResponseGroup {
	g := kmsg.NewOffsetFetchResponseGroup()
	if p.err != nil {
		g.ErrorCode = code(p.err)
	} else {
		g = *p.resp.(*kmsg.OffsetFetchResponseGroup)
	}
	g.Group = k.fetch.groups[i].Group
	if k.version >= 10 && g.ErrorCode == 0 {
		k.addTopicIDs(i, &g)
	}
	k.countError(g.ErrorCode)
	return g
}

// emptyPartition returns a partition without an offset.
func emptyPartition(partition int32, code int16) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode = partition, -1, -1, kmsg.StringPtr(""), code
	return p
}

// moveGroupToTop moves the only group to the top level of the response, for versions below 8.
func (k *call) moveGroupToTop(out *kmsg.OffsetFetchResponse) {
	g := out.Groups[0]
	out.Groups, out.ErrorCode = nil, g.ErrorCode
	if k.version < 2 && g.ErrorCode != 0 {
		g.Topics = k.errorPartitions(g.ErrorCode)
	}
	for i := range g.Topics {
		t := kmsg.NewOffsetFetchResponseTopic()
		t.Topic = g.Topics[i].Topic
		t.Partitions = make([]kmsg.OffsetFetchResponseTopicPartition, 0, len(g.Topics[i].Partitions))
		for _, p := range g.Topics[i].Partitions {
			if k.version == 0 && p.Offset == -1 && p.ErrorCode == 0 {
				p.ErrorCode = codeUnknownTopicOrPartition
			}
			t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata, ErrorCode: p.ErrorCode,
			})
		}
		out.Topics = append(out.Topics, t)
	}
}

// errorPartitions returns all requested partitions with an error code, for versions 0 and 1.
func (k *call) errorPartitions(code int16) (topics []kmsg.OffsetFetchResponseGroupTopic) {
	for _, t := range k.fetch.groups[0].Topics {
		rt := kmsg.NewOffsetFetchResponseGroupTopic()
		rt.Topic = t.Topic
		for _, n := range t.Partitions {
			rt.Partitions = append(rt.Partitions, emptyPartition(n, code))
		}
		topics = append(topics, rt)
	}
	return topics
}
