package offsets

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator/group"
)

// offsetCommit handles OffsetCommit requests. Differences between versions:
//
//	0     no member and no generation; Kafka kept these offsets in ZooKeeper
//	1     a commit time for each partition
//	2–4   a retention time; in later versions, the setting of the server counts
//	6     leader epochs
//	7     instance ids
//	9     GROUP_ID_NOT_FOUND for an unknown group; before: ILLEGAL_GENERATION
//	10    topics have ids instead of names (KIP-848)
//
// Partitions that the broker does not have are refused here. As in Kafka, the group is not asked if no partition is
// left. So the request neither creates the group nor checks its member.
func offsetCommit(c *call.Call, body []byte) error {
	k := withMemory(c)
	if err := k.decodeCommit(body); err != nil {
		return err
	}
	if k.Version > 0 && k.passCommit() || !k.Authorize(access.GroupRead, k.commit.request.Group, offsetCommitResponse) {
		return nil
	}
	k.Respond = offsetCommitResponse
	if k.Conn.IsForLeader(k.Call) && !k.isHiddenAtBroker(k.commit.request.Group) {
		k.removeDeniedTopics()
		if k.Conn.RelayToLeader(k.Call, &k.commit.request) {
			return nil
		}
	}
	k.removeRefusedTopics()
	if len(k.commit.request.Topics) == 0 {
		k.Complete(kmsg.NewPtrOffsetCommitResponse(), nil)
		return nil
	}
	if k.Version > 0 || !k.passCommit() {
		k.asked = group.CommitBy{Commit: group.Commit{OffsetCommitRequest: &k.commit.request}, Sender: k.Conn.Sender()}
		k.Ask(&k.asked, offsetCommitResponse)
	}
	return nil
}

func (k *offsetCall) deniedCommitTopics() map[string]bool {
	return call.DeniedOf(k.Call, access.TopicRead, k.commit.request.Topics, func(t *kmsg.OffsetCommitRequestTopic) string { return t.Topic })
}

// removeDeniedTopics removes the topics that the client may not read, and records their errors. A follower leaves the
// other checks to the leader.
func (k *offsetCall) removeDeniedTopics() {
	m, denied, kept := &k.commit, k.deniedCommitTopics(), 0
	for i, t := range m.request.Topics {
		if denied[t.Topic] {
			k.removeUnknownPartitions(&t, nil, kerr.TopicAuthorizationFailed.Code)
			continue
		}
		m.request.Topics[kept], m.knownTopics[kept] = t, m.knownTopics[i]
		kept++
	}
	clear(m.request.Topics[kept:])
	m.request.Topics = m.request.Topics[:kept]
}

// removeRefusedTopics removes the topics and partitions that the client may not read, or that the broker does not have. It
// records their errors. If the client names a topic that it may not read, it gets the same error whether the topic exists or not.
func (k *offsetCall) removeRefusedTopics() {
	m := &k.commit
	var lookupCode int16
	for i := range m.request.Topics {
		if !hasAllPartitions(m.knownTopics[i], m.request.Topics[i].Partitions) {
			lookupCode = k.lookUpTopics()
			break
		}
	}
	denied, kept := k.deniedCommitTopics(), 0
	for i := range m.request.Topics {
		t := m.request.Topics[i]
		known, errorCode := m.knownTopics[i], lookupCode
		if denied[t.Topic] && (known != nil || k.Version < 10) { // since version 10, topics have ids; if an id is unknown, there is no topic name to authorize
			known, errorCode = nil, kerr.TopicAuthorizationFailed.Code
		}
		t.Partitions = k.removeUnknownPartitions(&t, known, errorCode)
		if len(t.Partitions) > 0 {
			m.request.Topics[kept] = t
			kept++
		}
	}
	clear(m.request.Topics[kept:])
	m.request.Topics = m.request.Topics[:kept]
}

// lookUpTopics asks the broker for the topics and partitions that are missing from kcoord's cached metadata, because they may be
// new. If the broker does not answer, lookUpTopics returns an error code that makes clients retry. The code applies to the topics
// and partitions that are still unknown.
func (k *offsetCall) lookUpTopics() int16 {
	if k.Conn.IsFollower() {
		return kerr.NotCoordinator.Code
	}
	m, view := &k.commit, k.Server.Topics
	var names []string
	var ids [][16]byte
	for i := range m.request.Topics {
		t := &m.request.Topics[i]
		switch {
		case hasAllPartitions(m.knownTopics[i], t.Partitions):
		case k.Version >= 10:
			ids = append(ids, t.TopicID)
		default:
			names = append(names, t.Topic)
		}
	}
	err := view.Ask(k.Conn.Context(), names, ids)
	for i := range m.request.Topics {
		t := &m.request.Topics[i]
		switch {
		case hasAllPartitions(m.knownTopics[i], t.Partitions):
		case k.Version >= 10:
			m.knownTopics[i] = view.ResultID(t.TopicID, err)
		default:
			m.knownTopics[i] = view.Result(t.Topic, err)
		}
		if known := m.knownTopics[i]; known != nil {
			t.Topic, t.TopicID = known.Name, known.ID
		}
	}
	return call.Code(err)
}

// removeUnknownPartitions returns the requested partitions that exist in the topic, and records an error for each of the others.
// If lookupCode is not 0, it is the code of these errors.
func (k *offsetCall) removeUnknownPartitions(t *kmsg.OffsetCommitRequestTopic, known *upstream.Topic, lookupCode int16) []kmsg.OffsetCommitRequestTopicPartition {
	if hasAllPartitions(known, t.Partitions) {
		return t.Partitions
	}
	errorCode := lookupCode
	if errorCode == 0 {
		errorCode = kerr.UnknownTopicOrPartition.Code
		if known == nil && k.Version >= 10 {
			errorCode = kerr.UnknownTopicID.Code
		}
	}
	if len(t.Partitions) == 0 { // as in Kafka, the response contains unknown topics even without partitions
		k.commit.failures = append(k.commit.failures, failure{topic: t.Topic, id: t.TopicID, empty: true})
	}
	return slices.DeleteFunc(t.Partitions, func(p kmsg.OffsetCommitRequestTopicPartition) bool {
		if known != nil && known.Has(p.Partition) {
			return false
		}
		k.commit.failures = append(k.commit.failures, failure{topic: t.Topic, id: t.TopicID, partition: p.Partition, code: errorCode})
		return true
	})
}

func offsetCommitResponse(c *call.Call, resp group.Response, err error) kmsg.Response {
	k := withMemory(c)
	var out *kmsg.OffsetCommitResponse
	if err != nil {
		out = k.commitErrorResponse(call.Code(err))
	} else {
		out = resp.(*kmsg.OffsetCommitResponse)
	}
	for i := range out.Topics {
		t := &out.Topics[i]
		if k.Version >= 10 && t.Topic != "" { // a topic without a name already has its id
			t.TopicID = k.requestedTopicID(i, t.Topic)
		}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			if k.Version < 9 && p.ErrorCode == kerr.GroupIDNotFound.Code {
				p.ErrorCode = kerr.IllegalGeneration.Code
			}
			k.CountError(p.ErrorCode)
		}
	}
	if len(k.commit.failures) > 0 {
		k.addCommitFailures(out)
	}
	return out
}

// addCommitFailures adds to the response the partitions that were refused without asking the group.
func (k *offsetCall) addCommitFailures(out *kmsg.OffsetCommitResponse) {
	for i := range k.commit.failures {
		k.CountError(k.commit.failures[i].code)
	}
	out.Topics = mergeFailures(k.commit.failures, out.Topics,
		func(f *failure) kmsg.OffsetCommitResponseTopic {
			return kmsg.OffsetCommitResponseTopic{Topic: f.topic, TopicID: f.id}
		},
		func(f *failure) kmsg.OffsetCommitResponseTopicPartition {
			return kmsg.OffsetCommitResponseTopicPartition{Partition: f.partition, ErrorCode: f.code}
		},
		func(t *kmsg.OffsetCommitResponseTopic) (topicName, *[]kmsg.OffsetCommitResponseTopicPartition) {
			if k.Version >= 10 {
				return topicName{id: t.TopicID}, &t.Partitions
			}
			return topicName{topic: t.Topic}, &t.Partitions
		})
}

// commitErrorResponse returns a response with the same code for all partitions that were sent to the group.
func (k *offsetCall) commitErrorResponse(code int16) *kmsg.OffsetCommitResponse {
	out := kmsg.NewPtrOffsetCommitResponse()
	for i := range k.commit.request.Topics {
		t := &k.commit.request.Topics[i]
		rt := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for j := range t.Partitions {
			rt.Partitions = append(rt.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: t.Partitions[j].Partition, ErrorCode: code})
		}
		out.Topics = append(out.Topics, rt)
	}
	return out
}

// requestedTopicID finds a topic by name in the request, and returns its id. i is the topic's index in the response, which is
// usually also its index in the request.
func (k *offsetCall) requestedTopicID(i int, name string) [16]byte {
	topics := k.commit.request.Topics
	if i < len(topics) && topics[i].Topic == name {
		return topics[i].TopicID
	}
	for i := range topics {
		if topics[i].Topic == name {
			return topics[i].TopicID
		}
	}
	return [16]byte{}
}

// hasAllPartitions reports whether a topic exists and has all partitions of a commit.
func hasAllPartitions(t *upstream.Topic, parts []kmsg.OffsetCommitRequestTopicPartition) bool {
	if t == nil {
		return false
	}
	for i := range parts {
		if !t.Has(parts[i].Partition) {
			return false
		}
	}
	return true
}
