// Package calltest builds requests for the tests of the server and of its handlers.
package calltest

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// CommitOf returns an OffsetCommit request with these topics.
func CommitOf(topics ...kmsg.OffsetCommitRequestTopic) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation, req.Topics = "g", "m", 2, topics
	req.RetentionTimeMillis = 99
	return req
}

// TopicOf returns a topic with an offset and metadata for each partition.
func TopicOf(name string, id [16]byte, parts ...int32) kmsg.OffsetCommitRequestTopic {
	t := kmsg.OffsetCommitRequestTopic{Topic: name, TopicID: id}
	for _, p := range parts {
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: 5, LeaderEpoch: 8, Metadata: new(fmt.Sprint("meta", p))})
	}
	return t
}

// FetchOf returns an OffsetFetch request for a version.
func FetchOf(v int16, id [16]byte, groups ...string) *kmsg.OffsetFetchRequest {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.RequireStable = groups[0], true
	req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0, 1}}}
	for _, name := range groups {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = name
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", TopicID: id, Partitions: []int32{0, 1}}}
		if v >= 10 {
			g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{TopicID: [16]byte{1}, Partitions: []int32{4}})
		}
		req.Groups = append(req.Groups, g)
	}
	return req
}
