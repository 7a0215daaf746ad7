package offsets

import (
	"bytes"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// txnOffsetCommit handles TxnOffsetCommit requests. Differences between versions:
//
//	2   leader epochs
//	3   generation, member and instance id (KIP-447)
//	5   adds the group to the transaction (KIP-890); before, clients send AddOffsetsToTxn first
//	6   topics have ids instead of names; GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH; before: ILLEGAL_GENERATION for both
//
// As for OffsetCommit, partitions that the broker does not have are refused here. If no partition is left, the
// coordinator is not asked.
func txnOffsetCommit(k *call.Call, body []byte) error {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.Version = k.Version
	if err := wire.DecodeRequest(req, bytes.Clone(body)); err != nil { // clone, because the decoded strings point into the buffer, and the group keeps them with its pending offsets
		return err
	}
	var failures []failure
	k.Respond = func(k *call.Call, resp group.Response, err error) kmsg.Response {
		if r, is := resp.(call.Unchanged); is && err == nil {
			if out, isCommit := r.Response.(*kmsg.TxnOffsetCommitResponse); isCommit && len(failures) > 0 {
				addTxnFailures(k, out, failures)
			}
			return r.Response
		}
		return txnOffsetCommitResponse(k, req, failures, resp, err)
	}
	ofID, ofGroup, isGuarded := txnCommitOwners(k, req)
	needsCheck := isGuarded && (req.MemberID == "" || req.Generation < 0) // if the commit names a member, the broker checks that member itself
	switch {
	case ofID == ownership.Nobody || ofGroup == ownership.Nobody:
		k.Complete(nil, coordinator.ErrNotCoordinator)
		return nil
	case ofID == ownership.Broker && ofGroup == ownership.Broker && k.BrokerVersion() == k.Version && !needsCheck:
		passTxnCommit(k, req, ofID, needsCheck)
		return nil
	}
	if !k.Authorize(access.TxnWrite, req.TransactionalID, k.Respond) || !k.Authorize(access.GroupRead, req.Group, k.Respond) {
		return nil
	}
	failures = removeRefusedTxnTopics(k, req)
	if len(req.Topics) == 0 {
		if ofID == ownership.Broker && ofGroup == ownership.Broker {
			k.Recheck(call.OfGroup(req.Group, "").Name) // txnCommitOwners may have made the broker the group's owner, but the broker gets no commit
		}
		k.Complete(kmsg.NewPtrTxnOffsetCommitResponse(), nil)
		return nil
	}
	if ofGroup == ownership.Broker {
		passTxnCommit(k, req, ofID, needsCheck)
		return nil
	}
	k.Conn.Transactions().CommitInTxn(
		coordinator.TxnCommit{
			TxnCommit: group.TxnCommit{TxnOffsetCommitRequest: req, HasMember: k.Version >= 3, Connection: k.Conn.Number()},
			Client:    k.Conn.TxnSender(), Implicit: k.Version >= 5, Control: k.Conn.Controls(req.TransactionalID),
		},
		func(done group.TxnCommitted, err error) {
			k.Guard(func() {
				if s, late := errors.AsType[txn.Stale](err); late {
					k.Conn.RefuseStale(k, s)
					return
				}
				k.Conn.ReportLegacyCommit(done.Legacy)
				k.Complete(done.TxnOffsetCommitResponse, err)
			})
		},
	)
	return nil
}

// findTxnTopics returns the metadata of each topic in a request. The element for an unknown topic is nil. findTxnTopics also
// fills in the name and the id of each known topic in the request. The error says why the broker could not be asked.
func findTxnTopics(k *call.Call, req *kmsg.TxnOffsetCommitRequest) (topics []*upstream.Topic, err error) {
	lookup := k.Server.LookupTopics()
	for i := range req.Topics {
		t := &req.Topics[i]
		parts := make([]int32, len(t.Partitions))
		for j := range t.Partitions {
			parts[j] = t.Partitions[j].Partition
		}
		if k.Version >= 6 {
			lookup.AddID(t.TopicID, parts...)
		} else {
			lookup.AddName(t.Topic, parts...)
		}
	}
	lookup.Ask(k.Conn.Context())
	for i := range req.Topics {
		t := &req.Topics[i]
		known := lookup.ByName[t.Topic]
		if k.Version >= 6 {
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
func removeRefusedTxnTopics(k *call.Call, req *kmsg.TxnOffsetCommitRequest) (failures []failure) {
	topics, err := findTxnTopics(k, req)
	denied := call.DeniedOf(k, access.TopicRead, req.Topics, func(t *kmsg.TxnOffsetCommitRequestTopic) string { return t.Topic })
	kept := req.Topics[:0]
	for i, t := range req.Topics {
		known := topics[i]
		missing := kerr.UnknownTopicOrPartition.Code
		if known == nil && k.Version >= 6 {
			missing = kerr.UnknownTopicID.Code
		}
		if err != nil {
			missing = call.Code(err)
		}
		if denied[t.Topic] && (known != nil || k.Version < 6) { // since version 6, topics have ids; if an id is unknown, there is no topic name to authorize
			known, missing = nil, kerr.TopicAuthorizationFailed.Code
		}
		// As in Kafka, the response contains an unknown topic even if the request lists no partitions for it.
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

func txnOffsetCommitResponse(k *call.Call, req *kmsg.TxnOffsetCommitRequest, failures []failure, resp group.Response, err error) kmsg.Response {
	out, ok := resp.(*kmsg.TxnOffsetCommitResponse)
	if err != nil || !ok || out == nil {
		out = group.TxnCommitReply(req, call.Code(err))
	}
	ids := map[string][16]byte{}
	for i := range req.Topics {
		ids[req.Topics[i].Topic] = req.Topics[i].TopicID
	}
	for i := range out.Topics {
		t := &out.Topics[i]
		t.TopicID = ids[t.Topic]
		if err != nil { // if authorization has failed, the topics may have only ids, so match them by position
			t.TopicID = req.Topics[i].TopicID
		}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			if k.Version < 6 && (p.ErrorCode == kerr.GroupIDNotFound.Code || p.ErrorCode == kerr.StaleMemberEpoch.Code) {
				p.ErrorCode = kerr.IllegalGeneration.Code
			}
			p.ErrorCode = k.TxnCode(p.ErrorCode)
		}
	}
	if len(failures) > 0 {
		addTxnFailures(k, out, failures)
	}
	return out
}

// addTxnFailures adds to the response the partitions that were refused without asking the coordinator.
func addTxnFailures(k *call.Call, out *kmsg.TxnOffsetCommitResponse, failures []failure) {
	for i := range failures {
		k.CountError(failures[i].code)
	}
	out.Topics = mergeFailures(failures, out.Topics,
		func(f *failure) kmsg.TxnOffsetCommitResponseTopic {
			return kmsg.TxnOffsetCommitResponseTopic{Topic: f.topic, TopicID: f.id}
		},
		func(f *failure) kmsg.TxnOffsetCommitResponseTopicPartition {
			return kmsg.TxnOffsetCommitResponseTopicPartition{Partition: f.partition, ErrorCode: f.code}
		},
		func(t *kmsg.TxnOffsetCommitResponseTopic) (topicName, *[]kmsg.TxnOffsetCommitResponseTopicPartition) {
			if k.Version >= 6 {
				return topicName{id: t.TopicID}, &t.Partitions
			}
			return topicName{topic: t.Topic}, &t.Partitions
		})
}
