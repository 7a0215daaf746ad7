package legacy

import (
	"bytes"
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

const (
	// fetchVersion is the version of the Fetch requests that kcoord sends to the broker. It is the first version in which brokers
	// return zstd batches. In later versions, the broker may redirect the client to a follower.
	fetchVersion = 10
	// firstWithMaxBytes is the first version with a limit for the whole response. Since this version, the first message
	// of a response may exceed the limits (KIP-74).
	firstWithMaxBytes = 3
	// maxFetchBytes limits the size of the records in one response. Only the first message may exceed it.
	maxFetchBytes = 8 << 20
	// refetchBytes is the lowest byte limit with which kcoord fetches a partition again. It lets kcoord skip many transaction
	// markers with few requests.
	refetchBytes = 256 << 10
)

// fetch is the translation of a Fetch of version 0 to 3.
type fetch struct {
	*translation
	old        *kmsg.FetchRequest
	partitions []*fetchPartition // in the order of the request
	maxBytes   int               // limit for all message sets
	size       int               // size of all message sets so far
	isFull     bool              // a message did not fit into maxBytes
	throttle   int32             // the broker's longest throttle time, in milliseconds
}

// fetchPartition is the progress of a fetch in one partition.
type fetchPartition struct {
	topicPartition
	topicID  [16]byte // zero if it is not known
	offset   int64    // the next offset to fetch from the broker
	maxBytes int
	answered bool // result is set
	done     bool // the broker has sent a message or an error
	result   kmsg.FetchResponseTopicPartition
}

// fetch translates Fetch 0 to 3. An old client advances only when it gets a message. So if the broker returns no message for a
// partition, kcoord fetches the following offsets itself. That happens, for example, if the response has only transaction
// markers.
func (t *translation) fetch(old *kmsg.FetchRequest) (kmsg.Response, error) {
	f := newFetch(t, old)
	wait := time.Duration(old.MaxWaitMillis) * time.Millisecond
	if t.memory.wanted > 0 {
		wait = 0 // the first attempt has waited already
	}
	deadline := time.Now().Add(wait)
	order := f.fairOrder()
	next, err := f.addCached(order)
	if err != nil {
		return nil, err
	}
	if !f.hasNoNews() {
		wait = 0
	}
	for minLimit := 0; len(next) > 0 && !f.isFull; minLimit = refetchBytes {
		progressed, err := f.round(next, wait, minLimit)
		if err != nil && (f.size == 0 || !errors.Is(err, wire.ErrMemory)) {
			return nil, err
		}
		if err != nil || !progressed || f.isFull {
			break
		}
		next, wait = behind(order), 0
		if len(next) == 0 && f.hasNoNews() && time.Now().Before(deadline) {
			next, wait = order, time.Until(deadline) // wait for records; if the log ends with a transaction marker, the client would otherwise poll in a busy loop
		}
	}
	return f.response(), nil //nolint:nilerr // without more memory, the client gets the messages so far
}

func newFetch(t *translation, old *kmsg.FetchRequest) *fetch {
	f := &fetch{translation: t, old: old, maxBytes: t.memory.total.share()}
	if old.Version >= firstWithMaxBytes {
		f.maxBytes = min(max(int(old.MaxBytes), 0), f.maxBytes)
	}
	byName := map[topicPartition]*fetchPartition{}
	for _, topic := range old.Topics {
		for _, p := range topic.Partitions {
			tp := topicPartition{topic.Topic, p.Partition}
			if byName[tp] == nil { // if a request names a partition twice, the last entry counts, as in Kafka
				byName[tp] = &fetchPartition{topicPartition: tp}
				f.partitions = append(f.partitions, byName[tp])
			}
			byName[tp].offset, byName[tp].maxBytes = p.FetchOffset, max(int(p.PartitionMaxBytes), 0)
		}
	}
	return f
}

// fairOrder returns the order in which the partitions fill the response. A size limit could starve the last partitions, unless
// the order rotates. If the client has set the limit, the client rotates the order itself. If the response could reach kcoord's
// limit first, fairOrder starts at a random partition.
func (f *fetch) fairOrder() []*fetchPartition {
	isClientLimit := f.old.Version >= firstWithMaxBytes && int(f.old.MaxBytes) <= f.maxBytes
	if isClientLimit || requested(f.partitions) <= int64(f.maxBytes) {
		return f.partitions
	}
	first := rand.N(len(f.partitions))
	return slices.Concat(f.partitions[first:], f.partitions[:first])
}

// requested returns the sum of the partitions' limits.
func requested(partitions []*fetchPartition) (sum int64) {
	for _, p := range partitions {
		sum += int64(p.maxBytes)
	}
	return sum
}

// behind returns the partitions for which this fetch has got no message, although their offset is below the high watermark.
func behind(partitions []*fetchPartition) []*fetchPartition {
	return slices.DeleteFunc(slices.Clone(partitions), func(p *fetchPartition) bool {
		return p.done || !p.answered || p.offset >= p.result.HighWatermark
	})
}

// hasNoNews reports whether the broker has sent neither a message nor an error so far.
func (f *fetch) hasNoNews() bool {
	return !slices.ContainsFunc(f.partitions, func(p *fetchPartition) bool { return p.done })
}

// round fetches some partitions once. It reports whether one of them is done now, or has advanced its offset.
func (f *fetch) round(partitions []*fetchPartition, wait time.Duration, minLimit int) (progressed bool, err error) {
	// Each message set takes memory twice: once by itself, and once in the frame.
	defer func() { f.memory.tryResize(2 * f.size) }()
	resp, err := f.Broker.Ask(f.request(partitions, wait, minLimit), func(size int) error {
		f.maxBytes = min(f.maxBytes, f.memory.total.share()) // the size limit for each response may have shrunk while the broker waited for records
		room := min(requested(partitions), int64(max(f.maxBytes-f.size, 0)), maxGrowth*int64(size))
		return f.memory.resize(f.ctx, size+max(2*(f.size+int(room)), f.memory.wanted))
	})
	if err != nil {
		return false, err
	}
	fetched := f.byPartition(resp.(*kmsg.FetchResponse))
	var outgrown error
	for _, p := range partitions {
		from, result := p.offset, fetched[p.topicPartition]
		if result == nil { // a broker that throttles the client sends no partitions
			continue
		}
		unread, err := f.add(p, result)
		f.keep(p, result.RecordBatches, unread)
		outgrown = cmp.Or(outgrown, err)
		progressed = progressed || p.done || p.offset > from
	}
	return progressed, outgrown
}

// maxGrowth is the largest factor by which the conversion to message sets is expected to enlarge the broker's response. Only
// compressed records can grow more: see errOutgrown.
const maxGrowth = 5

func (f *fetch) request(partitions []*fetchPartition, wait time.Duration, minLimit int) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.SessionEpoch = fetchVersion, f.old.ReplicaID, -1
	req.MaxWaitMillis, req.MinBytes = int32(max(wait.Milliseconds(), 0)), f.old.MinBytes
	req.MaxBytes = int32(max(f.maxBytes-f.size, minLimit))
	for _, p := range partitions {
		out := kmsg.NewFetchRequestTopicPartition()
		out.FetchOffset, out.PartitionMaxBytes = p.offset, int32(max(p.maxBytes, minLimit))
		appendPartition(req, p, out)
	}
	return req
}

// appendPartition adds out to a request, as the entry of partition p.
func appendPartition(req *kmsg.FetchRequest, p *fetchPartition, out kmsg.FetchRequestTopicPartition) {
	if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.topic {
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: p.topic, TopicID: p.topicID})
	}
	out.Partition = p.partition
	topic := &req.Topics[len(req.Topics)-1]
	topic.Partitions = append(topic.Partitions, out)
}

// byPartition returns the partitions of the broker's response, and keeps its throttle time.
func (f *fetch) byPartition(resp *kmsg.FetchResponse) map[topicPartition]*kmsg.FetchResponseTopicPartition {
	f.throttle = max(f.throttle, resp.ThrottleMillis)
	all := map[topicPartition]*kmsg.FetchResponseTopicPartition{}
	for _, topic := range resp.Topics {
		for i := range topic.Partitions {
			all[topicPartition{topic.Topic, topic.Partitions[i].Partition}] = &topic.Partitions[i]
		}
	}
	return all
}

// add converts the records that the broker has sent for a partition, and adds them to the response. It returns the first offset
// that the client does not get. It fails only if the response is still empty and no memory is available for these messages.
func (f *fetch) add(p *fetchPartition, from *kmsg.FetchResponseTopicPartition) (unread int64, err error) {
	p.result = kmsg.FetchResponseTopicPartition{
		Partition: p.partition, ErrorCode: oldCode(from.ErrorCode), HighWatermark: from.HighWatermark,
		RecordBatches: []byte{}, // old clients cannot read null
	}
	p.answered, p.done = true, from.ErrorCode != 0
	if p.done || f.isFull || len(from.RecordBatches) == 0 {
		return p.offset, nil
	}
	to := recordbatch.Down{Magic: int8(f.old.Version / 2), From: p.offset, MaxBytes: f.room(p), MaxPlain: maxPlainBytes}
	var set []byte
	f.convert(func() { set, p.offset, err = recordbatch.DownConvert(nil, from.RecordBatches, to) })
	p.done = len(set) > 0 || err != nil
	if len(set) == 0 {
		if err != nil { // report a bad batch only if no messages precede it; otherwise the next fetch reports it
			p.result.ErrorCode = f.refuse(p.topicPartition, err)
		}
		return p.offset, nil
	}
	set = f.cut(p, set)
	if err := f.memory.cover(2 * (f.size + len(set))); err != nil {
		f.isFull = true
		if f.size > 0 {
			err = nil
		}
		return to.From, err
	}
	p.result.RecordBatches = bytes.Clone(set) // drop set's spare capacity, for which no memory is reserved
	f.size += len(set)
	return offsetAfter(set, to.From), nil
}

// room returns how many bytes a partition may add to the response.
func (f *fetch) room(p *fetchPartition) int { return max(min(p.maxBytes, f.maxBytes-f.size), 0) }

// cut returns the part of a message set that the client gets, and sets isFull if the response has no room for more.
func (f *fetch) cut(p *fetchPartition, set []byte) []byte {
	room := f.room(p)
	f.isFull = len(set) >= room && room < p.maxBytes
	whole, first := recordbatch.Cut(set, room)
	switch {
	case len(whole) > 0:
		return whole
	case f.old.Version >= firstWithMaxBytes && f.size == 0:
		return set[:first]
	case f.old.Version >= firstWithMaxBytes, f.isFull && f.size > 0:
		return set[:0] // a later response delivers this partition's messages
	}
	return set[:min(first, p.maxBytes)] // a truncated message tells an old client to raise its size limit
}

// response builds the client's response, with the partitions in the order of the request. It lists all partitions, or none after
// throttling, because Sarama fails if only some are missing.
func (f *fetch) response() *kmsg.FetchResponse {
	resp := &kmsg.FetchResponse{ThrottleMillis: f.throttle}
	if !slices.ContainsFunc(f.partitions, func(p *fetchPartition) bool { return p.answered }) {
		return resp
	}
	for _, p := range f.partitions {
		if !p.answered { // the cache has answered other partitions, but the broker has not answered this one
			p.result = kmsg.FetchResponseTopicPartition{Partition: p.partition, HighWatermark: -1, RecordBatches: []byte{}}
		}
		if n := len(resp.Topics); n == 0 || resp.Topics[n-1].Topic != p.topic {
			resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{Topic: p.topic})
		}
		topic := &resp.Topics[len(resp.Topics)-1]
		topic.Partitions = append(topic.Partitions, p.result)
	}
	return resp
}
