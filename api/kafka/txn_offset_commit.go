package kafka

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// txnOffsetCommit handles TxnOffsetCommit requests. Differences between versions:
//
//	2   leader epochs
//	3   generation, member and instance id (KIP-447)
//	5   adds the group to the transaction (KIP-890); before, clients send AddOffsetsToTxn first
//	6   topics have ids instead of names; GROUP_ID_NOT_FOUND for an unknown group; before: ILLEGAL_GENERATION
//
// As for OffsetCommit, partitions that the broker does not have are refused here. If no partition is left, the
// coordinator is not asked.
func (k *call) txnOffsetCommit(body []byte) error {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.Version = k.version
	if err := wire.DecodeRequest(req, bytes.Clone(body)); err != nil { // the group keeps the strings of pending offsets
		return err
	}
	var failures []failure
	k.respond = func(k *call, resp group.Response, err error) kmsg.Response {
		return k.txnOffsetCommitResponse(req, failures, resp, err)
	}
	if !k.authorize(access.TxnWrite, req.TransactionalID, k.respond) || !k.authorize(access.GroupRead, req.Group, k.respond) {
		return nil
	}
	failures = k.removeRefusedTxnTopics(req)
	if len(req.Topics) == 0 {
		k.complete(kmsg.NewPtrTxnOffsetCommitResponse(), nil)
		return nil
	}
	k.c.transactions().CommitInTxn(
		coordinator.TxnCommit{
			Client: k.c.txnClient(), TxnCommit: group.TxnCommit{TxnOffsetCommitRequest: req, HasMember: k.version >= 3}, Implicit: k.version >= 5,
			Control: k.c.controlledID == req.TransactionalID,
		},
		func(done group.TxnCommitted, err error) {
			if s, late := errors.AsType[txn.Stale](err); late {
				k.refuseStale(s)
				return
			}
			k.c.reportLegacyCommit(req, done.Legacy)
			k.complete(done.TxnOffsetCommitResponse, err)
		},
	)
	return nil
}

// reportLegacyCommit counts commits without a group member. It also logs them, unless the settings allow them without a
// warning. Clients repeat such commits, so the number of log lines is limited.
func (c *conn) reportLegacyCommit(req *kmsg.TxnOffsetCommitRequest, what group.LegacyCommit) {
	var outcome string
	switch what {
	case group.LegacyAllowed:
		outcome = "allowed"
	case group.LegacyWarned:
		outcome = "warned"
	case group.LegacyDenied:
		outcome = "denied"
	default:
		return
	}
	c.srv.m.legacy.WithLabelValues(outcome).Inc()
	if what == group.LegacyAllowed {
		return
	}
	dropped, ok := c.srv.legacyLog.allow(time.Now())
	if !ok {
		return
	}
	e := c.srv.o.Log.Warn().Str("group", req.Group).Str("transactionalId", req.TransactionalID).Str("clientId", c.clientID).Str("client", c.remote).Int16("version", req.Version)
	if dropped > 0 {
		e = e.Int("unlogged", dropped)
	}
	e.Msgf("a transactional offset commit without a group member was %s (transaction.offset.commit.legacy): it may come from an instance that has lost its partitions", outcome)
}

// findTxnTopics returns each topic of a request, or nil if it is unknown. It sets the missing names and ids in the
// request. The error says why the broker could not be asked.
func (k *call) findTxnTopics(req *kmsg.TxnOffsetCommitRequest) (topics []*upstream.Topic, err error) {
	lookup := k.c.srv.lookupTopics()
	for i := range req.Topics {
		t := &req.Topics[i]
		parts := make([]int32, len(t.Partitions))
		for j := range t.Partitions {
			parts[j] = t.Partitions[j].Partition
		}
		if k.version >= 6 {
			lookup.AddID(t.TopicID, parts...)
		} else {
			lookup.AddName(t.Topic, parts...)
		}
	}
	lookup.Ask(k.c.context())
	for i := range req.Topics {
		t := &req.Topics[i]
		known := lookup.ByName[t.Topic]
		if k.version >= 6 {
			known = lookup.ByID[t.TopicID]
		}
		if known != nil {
			t.Topic, t.TopicID = known.Name, known.ID
		}
		topics = append(topics, known)
	}
	return topics, lookup.Err
}

// removeRefusedTxnTopics removes partitions that the client may not read, or that the broker does not have.
func (k *call) removeRefusedTxnTopics(req *kmsg.TxnOffsetCommitRequest) (failures []failure) {
	topics, err := k.findTxnTopics(req)
	denied := deniedOf(k, access.TopicRead, req.Topics, func(t *kmsg.TxnOffsetCommitRequestTopic) string { return t.Topic })
	kept := req.Topics[:0]
	for i, t := range req.Topics {
		known := topics[i]
		missing := codeUnknownTopicOrPartition
		if known == nil && k.version >= 6 {
			missing = codeUnknownTopicID
		}
		if err != nil {
			missing = code(err)
		}
		if denied[t.Topic] && (known != nil || k.version < 6) { // an unknown id has no name to authorize
			known, missing = nil, codeTopicAuthorizationFailed
		}
		// As in Kafka, the response contains unknown topics even without partitions.
		if known == nil && len(t.Partitions) == 0 {
			failures = append(failures, failure{topic: t.Topic, id: t.TopicID, empty: true})
		}
		t.Partitions = slices.DeleteFunc(t.Partitions, func(p kmsg.TxnOffsetCommitRequestTopicPartition) bool {
			if known != nil && known.Has(p.Partition) {
				return false
			}
			failures = append(failures, failure{topic: t.Topic, id: t.TopicID, partition: p.Partition, code: missing})
			return true
		})
		if len(t.Partitions) > 0 {
			kept = append(kept, t)
		}
	}
	req.Topics = kept
	return failures
}

func (k *call) txnOffsetCommitResponse(req *kmsg.TxnOffsetCommitRequest, failures []failure, resp group.Response, err error) kmsg.Response {
	out, ok := resp.(*kmsg.TxnOffsetCommitResponse)
	if err != nil || !ok || out == nil {
		out = group.TxnCommitReply(req, code(err))
	}
	ids := map[string][16]byte{}
	for i := range req.Topics {
		ids[req.Topics[i].Topic] = req.Topics[i].TopicID
	}
	for i := range out.Topics {
		t := &out.Topics[i]
		if t.TopicID = ids[t.Topic]; err != nil { // after a denial, the names of the ids are unknown
			t.TopicID = req.Topics[i].TopicID
		}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			if k.version < 6 && p.ErrorCode == codeGroupNotFound {
				p.ErrorCode = codeIllegalGeneration
			}
			p.ErrorCode = k.txnCode(p.ErrorCode)
		}
	}
	if len(failures) > 0 {
		k.addTxnFailures(out, failures)
	}
	return out
}

// addTxnFailures adds to the response the partitions that were refused without asking the coordinator.
func (k *call) addTxnFailures(out *kmsg.TxnOffsetCommitResponse, failures []failure) {
	for i := range failures {
		k.countError(failures[i].code)
	}
	out.Topics = mergeFailures(failures, out.Topics,
		func(f *failure) kmsg.TxnOffsetCommitResponseTopic {
			return kmsg.TxnOffsetCommitResponseTopic{Topic: f.topic, TopicID: f.id}
		},
		func(f *failure) kmsg.TxnOffsetCommitResponseTopicPartition {
			return kmsg.TxnOffsetCommitResponseTopicPartition{Partition: f.partition, ErrorCode: f.code}
		},
		func(t *kmsg.TxnOffsetCommitResponseTopic) (topicName, *[]kmsg.TxnOffsetCommitResponseTopicPartition) {
			if k.version >= 6 {
				return topicName{id: t.TopicID}, &t.Partitions
			}
			return topicName{topic: t.Topic}, &t.Partitions
		})
}
