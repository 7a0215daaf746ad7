package offsets

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
)

// fetchMemory holds a decoded OffsetFetch request and its response. It belongs to a call.Call, and is reused for that Call's next
// request.
type fetchMemory struct {
	groups        []kmsg.OffsetFetchRequestGroup
	topics        []kmsg.OffsetFetchRequestGroupTopic // the topics of all groups
	partitions    []int32                             // the partitions of all topics
	requireStable bool

	refused  map[int][]kmsg.OffsetFetchResponseGroupTopic // by group: denied topics and unknown ids, with their errors
	answered map[int]call.Part                            // by group: an answer that does not come from the group's shard

	response      kmsg.OffsetFetchResponse
	groupMemory   group.FetchMemory    // for the reply of a single group
	groupMemories []*group.FetchMemory // for the replies of several groups
}

func (f *fetchMemory) answer(i int, resp group.Response, err error) {
	if f.answered == nil {
		f.answered = map[int]call.Part{}
	}
	f.answered[i] = call.Part{Resp: resp, Err: err}
}

func (f *fetchMemory) isAnswered(i int) bool {
	_, ok := f.answered[i]
	return ok
}

// groupMemories holds unused memory for requests with several groups.
var groupMemories = sync.Pool{New: func() any { return new(group.FetchMemory) }}

// reset prepares the memory for the next request.
func (f *fetchMemory) reset() {
	for _, m := range f.groupMemories {
		m.Reset(smallRequest)
		groupMemories.Put(m)
	}
	if max(cap(f.groups), cap(f.topics), cap(f.partitions), cap(f.response.Groups)) > smallRequest {
		*f = fetchMemory{groupMemory: f.groupMemory}
	}
	clear(f.groups)
	clear(f.topics)
	clear(f.response.Groups)
	f.groupMemory.Reset(smallRequest)
	*f = fetchMemory{
		groups: f.groups[:0], topics: f.topics[:0], partitions: f.partitions[:0], groupMemory: f.groupMemory,
		response: kmsg.OffsetFetchResponse{Groups: f.response.Groups[:0]},
	}
}

// decodeFetch reads the request into k.fetch.
func (k *offsetCall) decodeFetch(body []byte) error {
	k.usesFetch = true
	f, v := &k.fetch, k.Version
	d := wire.NewDecoder(body, v >= k.API.Flexible)
	if v < 8 {
		k.decodeFetchGroup(&d)
	} else {
		for n := d.ArrayLen(3); n > 0 && !d.Malformed; n-- {
			k.decodeFetchGroup(&d)
			d.SkipTags()
		}
	}
	if v >= 7 {
		f.requireStable = d.Bool()
	}
	d.SkipTags()
	if d.Malformed {
		return wire.ErrMalformed
	}
	return nil
}

func (k *offsetCall) decodeFetchGroup(d *wire.Decoder) {
	f, recent := &k.fetch, k.Conn.Recent()
	g := kmsg.NewOffsetFetchRequestGroup()
	recent.Group = wire.Intern(recent.Group, d.RequiredString())
	g.Group = recent.Group
	if k.Version >= 9 {
		if member := d.NullableString(); member != nil {
			g.MemberID = new(string(member))
		}
		g.MemberEpoch = d.Int32()
	}
	n, null := d.NullableArrayLen(3)
	if null && k.Version < 2 {
		d.Malformed = true
	}
	if !null {
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	first := len(f.topics)
	for ; n > 0 && !d.Malformed; n-- {
		f.topics = append(f.topics, k.decodeFetchTopic(d))
		g.Topics = f.topics[first:len(f.topics):len(f.topics)]
	}
	f.groups = append(f.groups, g)
}

func (k *offsetCall) decodeFetchTopic(d *wire.Decoder) (t kmsg.OffsetFetchRequestGroupTopic) {
	f := &k.fetch
	if k.Version >= 10 {
		copy(t.TopicID[:], d.Next(16))
	} else if name := d.RequiredString(); !d.Malformed {
		if known := k.Server.Topics.Find(name); known != nil {
			// Add the topic id, so that the group can ignore the offsets of a deleted topic with the same name. Kafka needs no id
			// here, because its coordinator notices every deletion. But kcoord may have been down when the topic was deleted.
			t.Topic, t.TopicID = known.Name, known.ID
		} else {
			t.Topic = string(name)
		}
	}
	first := len(f.partitions)
	for n := d.ArrayLen(4); n > 0 && !d.Malformed; n-- {
		f.partitions = append(f.partitions, d.Int32())
	}
	d.SkipTags()
	t.Partitions = f.partitions[first:len(f.partitions):len(f.partitions)]
	return t
}
