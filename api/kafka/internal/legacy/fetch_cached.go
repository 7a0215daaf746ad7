package legacy

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
)

const (
	// ProbeVersion is the first version of Fetch with topic ids. A Cache works only if the broker supports this version.
	ProbeVersion = 13
	// metadataVersion is the first version of Metadata with topic ids.
	metadataVersion = 10
	// maxCacheAge limits how long a client can get records that compaction has removed meanwhile.
	maxCacheAge = 5 * time.Minute
)

// usesCache reports whether the fetch may use the cache. A client that claims to be a replica may not. kcoord validates the cache
// with an extra Fetch, and the broker would record that Fetch's offset as the replica's position.
func (f *fetch) usesCache() bool { return f.Cache != nil && f.old.ReplicaID == -1 }

// learnTopicIDs sets the topic id of each partition. It asks the broker once for each topic.
func (f *fetch) learnTopicIDs() error {
	ids, req := map[string][16]byte{}, &kmsg.MetadataRequest{Version: metadataVersion}
	for _, p := range f.partitions {
		if _, seen := ids[p.topic]; seen {
			continue
		}
		if e := f.caches.get(f.Cache, topicPartition{p.topic, wholeTopic}); e != nil {
			ids[p.topic] = e.topicID
		} else {
			ids[p.topic], req.Topics = [16]byte{}, append(req.Topics, kmsg.MetadataRequestTopic{Topic: &p.topic})
		}
	}
	if len(req.Topics) > 0 {
		defer f.memory.tryResize(0)
		resp, err := f.Broker.Ask(req, func(size int) error { return f.memory.resize(f.ctx, decodedFactor*size) })
		if err != nil {
			return err
		}
		for _, topic := range resp.(*kmsg.MetadataResponse).Topics {
			if topic.Topic != nil {
				ids[*topic.Topic] = topic.TopicID
				f.caches.put(&cacheEntry{topicPartition: topicPartition{*topic.Topic, wholeTopic}, cache: f.Cache, topicID: topic.TopicID})
			}
		}
	}
	for _, p := range f.partitions {
		p.topicID = ids[p.topic]
	}
	return nil
}

// cached returns the entry that has the partition's next records, or nil.
func (f *fetch) cached(p *fetchPartition) *cacheEntry {
	e := f.caches.get(f.Cache, p.topicPartition)
	if e == nil || e.batches == nil {
		return nil
	}
	if p.offset < e.from || p.offset >= e.end || e.topicID != p.topicID || time.Since(e.fetched) > maxCacheAge {
		f.caches.remove(f.Cache, p.topicPartition)
		return nil
	}
	return e
}

// addCached asks the broker whether the cached records are still valid, and adds the valid ones to the response. It returns the
// partitions that are left to fetch.
func (f *fetch) addCached(order []*fetchPartition) (left []*fetchPartition, err error) {
	if !f.usesCache() {
		return order, nil
	}
	if err := f.learnTopicIDs(); err != nil {
		return nil, err
	}
	req := f.probe(order)
	if len(req.Topics) == 0 {
		return order, nil
	}
	defer func() { f.memory.tryResize(2 * f.size) }()
	answer, err := f.Broker.Ask(req, func(size int) error { return f.memory.resize(f.ctx, size+f.memory.wanted) })
	if err != nil {
		return nil, err
	}
	resp, names := answer.(*kmsg.FetchResponse), map[[16]byte]string{}
	for _, topic := range req.Topics {
		names[topic.TopicID] = topic.Topic
	}
	for i := range resp.Topics {
		resp.Topics[i].Topic = names[resp.Topics[i].TopicID]
	}
	results := f.byPartition(resp)
	if len(results) == 0 && resp.ThrottleMillis > 0 {
		return nil, nil
	}
	for _, p := range order {
		e, result := f.cached(p), results[p.topicPartition]
		if e == nil || !f.confirm(p, e, result) {
			left = append(left, p)
			continue
		}
		result.RecordBatches = e.batches
		if _, err := f.add(p, result); err != nil {
			return nil, err
		}
		if p.result.ErrorCode != 0 { // evict the entry, because the batch may have been damaged in transit
			f.caches.remove(f.Cache, p.topicPartition)
		}
		if !p.done {
			left = append(left, p)
		}
	}
	return left, nil
}

// probe returns a Fetch request that validates the cached partitions without fetching records. The request claims that the client
// has read beyond the end of the cached batches' leader epoch. So the broker answers only with the offset at which this epoch
// ends (KIP-595).
func (f *fetch) probe(partitions []*fetchPartition) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.SessionEpoch = ProbeVersion, -1, -1
	for _, p := range partitions {
		if e := f.cached(p); e != nil {
			out := kmsg.NewFetchRequestTopicPartition()
			out.FetchOffset, out.LastFetchedEpoch = math.MaxInt64, e.leaderEpoch
			appendPartition(req, p, out)
		}
	}
	return req
}

// confirm reports whether a cache entry is still valid: the client may still read it, and the broker's log still contains its
// batches. result is the broker's answer to the request from f.probe. If the entry is not valid, confirm removes it from the
// cache.
func (f *fetch) confirm(p *fetchPartition, e *cacheEntry, result *kmsg.FetchResponseTopicPartition) bool {
	switch {
	case result == nil:
	case result.ErrorCode == kerr.UnknownTopicID.Code, result.ErrorCode == kerr.InconsistentTopicID.Code:
		f.caches.remove(f.Cache, topicPartition{p.topic, wholeTopic})
	case result.ErrorCode == 0 && result.DivergingEpoch.Epoch == e.leaderEpoch &&
		result.LogStartOffset <= p.offset && e.end <= min(result.DivergingEpoch.EndOffset, result.HighWatermark):
		return true
	}
	f.caches.remove(f.Cache, p.topicPartition)
	return false
}

// keep caches the batches that the client has not read yet. The argument records has the broker's batches, and from is the
// client's next offset. keep stores the batch that contains this offset, and the complete batches after it.
//
// It caches nothing if these batches need half of cacheBytes or more, or if they are only a small part of the broker's data.
// Fetching a small part again costs less than validating the cache entry and sending a separate response.
func (f *fetch) keep(p *fetchPartition, records []byte, from int64) {
	if !f.usesCache() || len(records) == 0 || p.result.ErrorCode != 0 {
		return
	}
	if p.topicID == [16]byte{} { // the topic did not exist yet, or the client had no right
		f.caches.remove(f.Cache, topicPartition{p.topic, wholeTopic})
		return
	}
	e := &cacheEntry{topicPartition: p.topicPartition, cache: f.Cache, topicID: p.topicID, from: from, fetched: time.Now()}
	start, end := 0, 0
	for batch := range entries(records) {
		h, ok := recordbatch.ReadHeader(batch)
		if !ok { // old formats have no leader epoch
			return
		}
		end += len(batch)
		if h.NextOffset() <= from {
			start = end
		}
		e.end, e.leaderEpoch = h.NextOffset(), h.LeaderEpoch
	}
	if size := end - start; size > len(records)/8 && size < cacheBytes/2 {
		e.batches = bytes.Clone(records[start:end])
		f.caches.put(e)
	}
}

// entries returns the whole batches or messages at the start of data.
func entries(data []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for {
			_, size := recordbatch.Cut(data, 0)
			if size == 0 || !yield(data[:size]) {
				return
			}
			data = data[size:]
		}
	}
}

// offsetAfter returns the offset that a client fetches after it has read a message set from the given offset.
func offsetAfter(set []byte, offset int64) int64 {
	for message := range entries(set) {
		offset = int64(binary.BigEndian.Uint64(message)) + 1
	}
	return offset
}
