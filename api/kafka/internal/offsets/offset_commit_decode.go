package offsets

import (
	"sync"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// commitMemory holds a decoded OffsetCommit request. A call uses it again for its next request.
type commitMemory struct {
	request         kmsg.OffsetCommitRequest
	partitions      []kmsg.OffsetCommitRequestTopicPartition // the partitions of all topics
	metadata        []byte                                   // the metadata of all partitions
	metadataStrings []string                                 // the same metadata as strings, without a copy
	knownTopics     []*upstream.Topic                        // each topic's entry in kcoord's cached metadata; nil: not found
	failures        []failure                                // partitions that were refused without asking the group
}

const (
	// smallRequest is the largest number of partitions for which a call keeps its decoding buffers for the next request. Larger
	// buffers go to a pool that all calls share.
	smallRequest = 1024
	// largestReused is the largest number of partitions for which memory is used again. Larger memory is left to the garbage
	// collector.
	largestReused = 64 << 10
	// minPartitionSize is the smallest size of a partition in a request.
	minPartitionSize = 14
)

var largeCommitMemories sync.Pool

// grow replaces m with a larger commitMemory from the pool if m might be too small for a request of this many bytes.
func (m *commitMemory) grow(bytes int) {
	if bytes <= minPartitionSize*max(smallRequest, cap(m.partitions)) {
		return
	}
	if large, reused := largeCommitMemories.Get().(*commitMemory); reused {
		*m = *large
	}
}

// reset prepares m for the next request. If its arrays are large, it returns them to the pool, or drops them if they are too
// large to reuse.
func (m *commitMemory) reset() {
	most := max(cap(m.partitions), cap(m.request.Topics), cap(m.failures), cap(m.metadata)/minPartitionSize)
	if most > largestReused {
		*m = commitMemory{}
		return
	}
	m.clear()
	if most > smallRequest {
		large := *m
		largeCommitMemories.Put(&large)
		*m = commitMemory{}
	}
}

func (m *commitMemory) clear() {
	clear(m.partitions)
	clear(m.metadataStrings)
	clear(m.knownTopics)
	clear(m.request.Topics)
	m.request.Topics, m.partitions, m.metadata, m.metadataStrings = m.request.Topics[:0], m.partitions[:0], m.metadata[:0], m.metadataStrings[:0]
	m.knownTopics, m.failures = m.knownTopics[:0], m.failures[:0]
}

// keepMetadata copies b and returns it as a string. If m.metadata is full, a new array replaces it. Earlier strings
// stay valid, because they point into the old array.
func (m *commitMemory) keepMetadata(b []byte) string {
	if len(b) == 0 {
		return ""
	}
	if cap(m.metadata)-len(m.metadata) < len(b) {
		m.metadata = make([]byte, 0, max(2*cap(m.metadata), len(b)))
	}
	start := len(m.metadata)
	m.metadata = append(m.metadata, b...)
	return unsafe.String(&m.metadata[start], len(b))
}

// decodeCommit reads the request into k.commit. The result does not point into the connection's read buffer, which the next
// request overwrites. Its strings come from kcoord's cache of topics, from the connection's previous request, or from
// commitMemory.metadata. The group copies any offset metadata that it keeps.
func (k *offsetCall) decodeCommit(body []byte) error {
	m, recent, v := &k.commit, k.Conn.Recent(), k.Version
	m.grow(len(body))
	d := wire.NewDecoder(body, v >= k.API.Flexible)
	req := &m.request
	recent.Group = wire.Intern(recent.Group, d.RequiredString())
	generation, member := int32(-1), []byte(nil)
	if v >= 1 {
		generation, member = d.Int32(), d.RequiredString()
	}
	recent.Member = wire.Intern(recent.Member, member)
	recent.ReadInstance(&d, v >= 7)
	retention := int64(-1)
	if v >= 2 && v <= 4 {
		retention = d.Int64()
	}
	req.Version, req.Group, req.Generation, req.MemberID = v, recent.Group, generation, recent.Member
	req.InstanceID, req.RetentionTimeMillis = recent.Instance, retention
	for n := d.ArrayLen(3); n > 0 && !d.Malformed; n-- {
		k.decodeCommitTopic(&d)
	}
	d.SkipTags()
	if d.Malformed {
		return wire.ErrMalformed
	}
	return nil
}

func (k *offsetCall) decodeCommitTopic(d *wire.Decoder) {
	m, view := &k.commit, k.Server.Topics
	m.request.Topics = append(m.request.Topics, kmsg.OffsetCommitRequestTopic{})
	t := &m.request.Topics[len(m.request.Topics)-1]
	var known *upstream.Topic
	if k.Version >= 10 {
		copy(t.TopicID[:], d.Next(16))
		if known = view.FindID(t.TopicID); known != nil {
			t.Topic = known.Name
		}
	} else {
		name := d.RequiredString()
		if known = view.Find(name); known != nil {
			t.Topic, t.TopicID = known.Name, known.ID
		} else {
			t.Topic = string(name)
		}
	}
	m.knownTopics = append(m.knownTopics, known)
	n := d.ArrayLen(minPartitionSize)
	// If an array has no room left, a new one replaces it. Earlier topics keep pointing into the old array.
	if at := len(m.partitions); cap(m.partitions)-at < n {
		m.partitions = make([]kmsg.OffsetCommitRequestTopicPartition, 0, max(n, 2*cap(m.partitions)))
	}
	if at := len(m.metadataStrings); cap(m.metadataStrings)-at < n {
		m.metadataStrings = make([]string, 0, max(n, 2*cap(m.metadataStrings)))
	}
	first := len(m.partitions)
	for ; n > 0 && !d.Malformed; n-- {
		p := kmsg.OffsetCommitRequestTopicPartition{Partition: d.Int32(), Offset: d.Int64(), Timestamp: -1, LeaderEpoch: -1}
		if k.Version == 1 {
			p.Timestamp = d.Int64()
		}
		if k.Version >= 6 {
			p.LeaderEpoch = d.Int32()
		}
		if b := d.NullableString(); b != nil {
			m.metadataStrings = append(m.metadataStrings, m.keepMetadata(b))
			p.Metadata = &m.metadataStrings[len(m.metadataStrings)-1]
		}
		d.SkipTags()
		m.partitions = append(m.partitions, p)
	}
	d.SkipTags()
	m.request.Topics[len(m.request.Topics)-1].Partitions = m.partitions[first:len(m.partitions):len(m.partitions)]
}
