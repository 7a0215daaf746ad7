package offsets

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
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
func offsetFetch(c *call.Call, body []byte) error {
	k := withMemory(c)
	if err := k.decodeFetch(body); err != nil {
		return err
	}
	k.Conn.NoteFetch()
	f := &k.fetch
	if k.Version > 0 {
		k.passFetch()
	}
	k.denyGroups()
	if k.Version >= 10 {
		k.resolveTopicIDs()
	}
	wantsAll, denied := false, k.deniedFetchTopics()
	for i := range f.groups {
		if !f.isAnswered(i) {
			k.removeRefusedFetchTopics(i, denied)
			wantsAll = wantsAll || f.groups[i].Topics == nil
		}
	}
	if len(f.answered) == 0 && k.Conn.IsForLeader(k.Call) && !k.isHiddenAtBroker(f.groups[0].Group) && k.relayFetch() {
		return nil
	}
	if k.Version == 0 && len(f.answered) == 0 {
		k.passFetch()
	}
	if wantsAll {
		k.Conn.FillWindow()
	}
	k.askForOffsets()
	if wantsAll {
		call.FilterResponse(k.Call, k.hideFetchedTopics)
	}
	return nil
}

// denyGroups sets an authorization error for each group that kcoord owns and that the client may not describe.
func (k *offsetCall) denyGroups() {
	f, own := &k.fetch, k.fetch.groups
	if len(f.answered) > 0 {
		own = nil
		for i, g := range f.groups {
			if !f.isAnswered(i) {
				own = append(own, g)
			}
		}
	}
	denied := call.DeniedOf(k.Call, access.GroupDescribe, own, func(g *kmsg.OffsetFetchRequestGroup) string { return g.Group })
	for i := range f.groups {
		if denied[f.groups[i].Group] {
			f.answer(i, nil, access.GroupDescribe.Denial())
		}
	}
}

// askForOffsets asks the coordinator for the offsets of each requested group, except those that already have a result or an
// error.
func (k *offsetCall) askForOffsets() {
	f := &k.fetch
	if len(f.groups) == 1 && len(f.answered) == 0 {
		k.Ask(group.Fetch{OffsetFetchRequestGroup: &f.groups[0], RequireStable: f.requireStable, Memory: &f.groupMemory, ByID: k.Version >= 10}, offsetFetchResponse)
		return
	}
	f.groupMemories = make([]*group.FetchMemory, 0, len(f.groups))
	fetches := make([]group.Fetch, 0, len(f.groups))
	var ids []string
	var parts []int
	for i := range f.groups {
		if !f.isAnswered(i) {
			ids, parts = append(ids, f.groups[i].Group), append(parts, i)
			m := groupMemories.Get().(*group.FetchMemory)
			f.groupMemories = append(f.groupMemories, m)
			fetches = append(fetches, group.Fetch{OffsetFetchRequestGroup: &f.groups[i], RequireStable: f.requireStable, Memory: m, ByID: k.Version >= 10, HasOtherGroups: len(f.groups) > 1})
		}
	}
	verified := k.Conn.Groups().VerifyTopics(fetches)
	k.ExpectParts(len(f.groups), offsetFetchResponse)
	for i := range f.groups {
		if p, ok := f.answered[i]; ok {
			k.CompletePart(i, p.Resp, p.Err)
		}
	}
	for j := range k.EachName(entity.Group, ids, nil) {
		fetches[j].Verified = verified
		k.Conn.Groups().Group(fetches[j], func(resp group.Response, err error) { k.Guard(func() { k.CompletePart(parts[j], resp, err) }) })
	}
}

// deniedFetchTopics returns the requested topics that the client may not describe. It skips the groups that have an answer.
func (k *offsetCall) deniedFetchTopics() map[string]bool {
	f := &k.fetch
	topicsOf := func(i int) []kmsg.OffsetFetchRequestGroupTopic {
		if f.isAnswered(i) {
			return nil
		}
		return f.groups[i].Topics
	}
	return call.DeniedOfLists(k.Call, access.TopicDescribe, len(f.groups), topicsOf, func(t *kmsg.OffsetFetchRequestGroupTopic) string { return t.Topic })
}

// removeRefusedFetchTopics removes two kinds of topics from group i of the request: those with an unknown topic id, and those
// that the client may not describe. It records their errors.
func (k *offsetCall) removeRefusedFetchTopics(i int, denied map[string]bool) {
	f, g := &k.fetch, &k.fetch.groups[i]
	g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.OffsetFetchRequestGroupTopic) bool {
		errorCode := kerr.TopicAuthorizationFailed.Code
		if k.Version >= 10 && t.Topic == "" {
			errorCode = kerr.UnknownTopicID.Code
		} else if !denied[t.Topic] {
			return false
		}
		if f.refused == nil {
			f.refused = map[int][]kmsg.OffsetFetchResponseGroupTopic{}
		}
		f.refused[i] = append(f.refused[i], errorTopic(t, errorCode))
		return true
	})
}

// relayFetch relays an OffsetFetch of version 0 to the leader, without the topics that were refused here. It returns the result
// of RelayToLeader.
func (k *offsetCall) relayFetch() bool {
	k.Respond = func(_ *call.Call, resp group.Response, _ error) kmsg.Response {
		out := resp.(*kmsg.OffsetFetchResponse)
		addTopicsToTop(k.Version, out, k.fetch.refused[0])
		return out
	}
	return k.Conn.RelayToLeader(k.Call, singleGroupRequest(&k.fetch.groups[0], false))
}

// hideFetchedTopics removes the topics that the client may not describe from the results of requests for all offsets of a group.
func (k *offsetCall) hideFetchedTopics(resp *kmsg.OffsetFetchResponse) {
	resp.Topics = call.OnlyAllowed(k.Call, access.TopicDescribe, resp.Topics, func(t *kmsg.OffsetFetchResponseTopic) string { return t.Topic })
	unchecked := func(i int) []kmsg.OffsetFetchResponseGroupTopic {
		if k.fetch.groups[i].Topics != nil || k.fetch.isAnswered(i) {
			return nil
		}
		return resp.Groups[i].Topics
	}
	name := func(t *kmsg.OffsetFetchResponseGroupTopic) string { return t.Topic }
	denied := call.DeniedOfLists(k.Call, access.TopicDescribe, len(resp.Groups), unchecked, name)
	for i := range resp.Groups {
		if topics := unchecked(i); topics != nil {
			resp.Groups[i].Topics = call.WithoutDenied(topics, denied, name)
		}
	}
}

func offsetFetchResponse(c *call.Call, resp group.Response, err error) kmsg.Response {
	k := withMemory(c)
	out := &k.fetch.response
	for i := range k.fetch.groups {
		p := call.Part{Resp: resp, Err: err}
		if k.HasParts() {
			p = k.PartOr(i, err)
		}
		out.Groups = append(out.Groups, k.groupResponse(i, p))
	}
	if k.Version < 8 {
		k.moveGroupToTop(out)
	}
	return out
}

// groupResponse returns the response for the group with index i in the request.
func (k *offsetCall) groupResponse(i int, p call.Part) kmsg.OffsetFetchResponseGroup {
	g := kmsg.NewOffsetFetchResponseGroup()
	if p.Err != nil {
		g.ErrorCode = call.Code(p.Err)
	} else {
		g = *p.Resp.(*kmsg.OffsetFetchResponseGroup)
	}
	g.Group = k.fetch.groups[i].Group
	if k.Version >= 10 && g.ErrorCode == 0 && !k.fetch.isAnswered(i) {
		k.addTopicIDs(&g)
	}
	if g.ErrorCode == 0 {
		g.Topics = append(slices.Clip(g.Topics), k.fetch.refused[i]...)
	}
	k.CountError(g.ErrorCode)
	return g
}

// emptyPartition returns a partition without an offset.
func emptyPartition(partition int32, code int16) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode = partition, -1, -1, new(""), code
	return p
}

// moveGroupToTop moves the only group to the top level of the response, for versions below 8.
func (k *offsetCall) moveGroupToTop(out *kmsg.OffsetFetchResponse) {
	g := out.Groups[0]
	out.Groups, out.ErrorCode = nil, g.ErrorCode
	if k.Version < 2 && g.ErrorCode != 0 {
		g.Topics = k.errorPartitions(g.ErrorCode)
	}
	addTopicsToTop(k.Version, out, g.Topics)
}

func addTopicsToTop(version int16, out *kmsg.OffsetFetchResponse, topics []kmsg.OffsetFetchResponseGroupTopic) {
	for i := range topics {
		t := kmsg.NewOffsetFetchResponseTopic()
		t.Topic = topics[i].Topic
		t.Partitions = make([]kmsg.OffsetFetchResponseTopicPartition, 0, len(topics[i].Partitions))
		for _, p := range topics[i].Partitions {
			if version == 0 && p.Offset == -1 && p.ErrorCode == 0 {
				p.ErrorCode = kerr.UnknownTopicOrPartition.Code
			}
			t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata, ErrorCode: p.ErrorCode,
			})
		}
		out.Topics = append(out.Topics, t)
	}
}

// errorPartitions returns all requested partitions with an error code, for versions 0 and 1.
func (k *offsetCall) errorPartitions(code int16) (topics []kmsg.OffsetFetchResponseGroupTopic) {
	for _, t := range k.fetch.groups[0].Topics {
		topics = append(topics, errorTopic(t, code))
	}
	return append(topics, k.fetch.refused[0]...)
}

func errorTopic(t kmsg.OffsetFetchRequestGroupTopic, code int16) kmsg.OffsetFetchResponseGroupTopic {
	out := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID}
	for _, n := range t.Partitions {
		out.Partitions = append(out.Partitions, emptyPartition(n, code))
	}
	return out
}

// FailedFetch returns a response with an error for a request's only group. If partitionCode is not 0, the response also lists the
// requested partitions with that code.
func FailedFetch(version int16, asked *kmsg.OffsetFetchRequestGroup, code, partitionCode int16) *kmsg.OffsetFetchResponse {
	g := kmsg.OffsetFetchResponseGroup{Group: asked.Group, ErrorCode: code}
	if partitionCode != 0 {
		for _, t := range asked.Topics {
			g.Topics = append(g.Topics, errorTopic(t, partitionCode))
		}
	}
	if version >= firstWithGroups {
		return &kmsg.OffsetFetchResponse{Groups: []kmsg.OffsetFetchResponseGroup{g}}
	}
	out := &kmsg.OffsetFetchResponse{ErrorCode: code}
	addTopicsToTop(version, out, g.Topics)
	return out
}
