package legacy

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

// Timestamps with a special meaning in ListOffsets.
const (
	latest   = -1
	earliest = -2
	anyTime  = 0 // finds the first record that has a timestamp; messages of magic 0 have none
)

// offsetQuery asks for the first offset of a partition at or after a timestamp.
type offsetQuery struct {
	topicPartition
	timestamp int64
}

type offsetResults map[offsetQuery]kmsg.ListOffsetsResponseTopicPartition

// listOffsets translates ListOffsets 0, which returns the offsets at which segments start, newest first. Brokers no longer reveal
// their segments, so the list has at most two entries: the offset for the requested timestamp, and the log start offset.
func (t *translation) listOffsets(old *kmsg.ListOffsetsRequest) (kmsg.Response, error) {
	results := offsetResults{}
	for _, queries := range offsetQueries(old) {
		if err := t.askOffsets(old.ReplicaID, queries, results); err != nil {
			return nil, err
		}
	}
	resp := kmsg.NewPtrListOffsetsResponse()
	for _, topic := range old.Topics {
		out := kmsg.ListOffsetsResponseTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			offsets, code := results.list(topicPartition{topic.Topic, p.Partition}, p.Timestamp)
			offsets = offsets[:min(len(offsets), max(int(p.MaxNumOffsets), 0))]
			out.Partitions = append(out.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: code, OldStyleOffsets: offsets})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp, nil
}

// neededFor returns the timestamps that kcoord must look up to answer ListOffsets version 0 for one timestamp. Their order
// matters: the log end offset must be read before the search by time. Otherwise, if the search finds nothing, the client would
// skip the records that arrive between the two lookups.
func neededFor(timestamp int64) []int64 {
	if timestamp < 0 {
		return []int64{earliest, timestamp}
	}
	return []int64{earliest, latest, anyTime, timestamp}
}

// offsetQueries divides the needed queries among several requests to the broker, because a request may name each partition only
// once.
func offsetQueries(old *kmsg.ListOffsetsRequest) (requests [][]offsetQuery) {
	seen, count := map[offsetQuery]bool{}, map[topicPartition]int{}
	for _, topic := range old.Topics {
		for _, p := range topic.Partitions {
			tp := topicPartition{topic.Topic, p.Partition}
			for _, timestamp := range neededFor(p.Timestamp) {
				q, i := offsetQuery{tp, timestamp}, count[tp]
				if seen[q] {
					continue
				}
				if i == len(requests) {
					requests = append(requests, nil)
				}
				requests[i], seen[q], count[tp] = append(requests[i], q), true, i+1
			}
		}
	}
	return requests
}

// askOffsets sends one request, and adds its results.
func (t *translation) askOffsets(replica int32, queries []offsetQuery, results offsetResults) error {
	req := &kmsg.ListOffsetsRequest{ReplicaID: replica}
	pending := map[topicPartition]offsetQuery{}
	for i, q := range queries {
		if i == 0 || q.topic != queries[i-1].topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: q.topic})
		}
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: q.partition, Timestamp: q.timestamp})
		pending[q.topicPartition] = q
	}
	resp, err := t.ask(req)
	if err != nil {
		return err
	}
	for _, topic := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range topic.Partitions {
			if q, ok := pending[topicPartition{topic.Topic, p.Partition}]; ok {
				results[q] = p
				delete(pending, q.topicPartition)
			}
		}
	}
	if len(pending) > 0 {
		return wire.ErrMismatch
	}
	return nil
}

// list returns the offsets for a timestamp, or an error code.
func (r offsetResults) list(tp topicPartition, timestamp int64) ([]int64, int16) {
	for _, needed := range neededFor(timestamp) {
		if code := r[offsetQuery{tp, needed}].ErrorCode; code != 0 {
			return nil, oldCode(code)
		}
	}
	start, found := r[offsetQuery{tp, earliest}].Offset, r[offsetQuery{tp, timestamp}]
	switch {
	case timestamp < 0:
	case found.Offset == start && found.Timestamp > timestamp: // all records are newer
		return nil, 0
	case found.Offset == r[offsetQuery{tp, anyTime}].Offset && timestamp < time.Now().UnixMilli():
		found.Offset = start // the records before found.Offset have no timestamp, so include them: they may be newer than the requested time
	case found.Offset < 0: // all records are older
		found = r[offsetQuery{tp, latest}]
	}
	if found.Offset <= start {
		return []int64{start}, 0
	}
	return []int64{found.Offset, start}, 0
}
