package offsets

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
)

// offsetDelete handles OffsetDelete requests. Partitions that the broker does not have are refused here. The group is
// asked even if all partitions were refused. If the group returns an error, the response contains only this error, and
// no errors for single partitions.
func offsetDelete(k *call.Call, req *kmsg.OffsetDeleteRequest) error {
	if k.PassThrough(k.Announce(req.Group, "", 0), req, offsetDeleteError) || !k.Authorize(access.GroupDelete, req.Group, offsetDeleteError) {
		return nil
	}
	by, err := k.Conn.Caller()
	if err != nil {
		return err
	}
	failures := removeRefusedDeletions(k, req)
	k.Ask(group.DeleteOffsets{OffsetDeleteRequest: req, By: k.Conn.Sender().Actor}, func(k *call.Call, resp group.Response, err error) kmsg.Response {
		if err != nil {
			return offsetDeleteError(k, nil, err)
		}
		deleted := resp.(group.OffsetsDeleted)
		audit.Offsets(k.Server.Log, by, req.Group, deleted.Changes, "deleted offsets")
		out := deleted.OffsetDeleteResponse
		k.CountError(out.ErrorCode)
		if out.ErrorCode == 0 && len(failures) > 0 {
			addDeleteFailures(out, failures)
		}
		for i := range out.Topics {
			for _, p := range out.Topics[i].Partitions {
				k.CountError(p.ErrorCode)
			}
		}
		return out
	})
	return nil
}

func offsetDeleteError(k *call.Call, _ group.Response, err error) kmsg.Response {
	out := kmsg.NewPtrOffsetDeleteResponse()
	out.ErrorCode = call.Code(err)
	k.CountError(out.ErrorCode)
	return out
}

// removeRefusedDeletions removes partitions that the client may not read, or that the broker does not have. If the broker could
// not be asked, it removes those that are missing from kcoord's cached metadata.
func removeRefusedDeletions(k *call.Call, req *kmsg.OffsetDeleteRequest) (failures []failure) {
	view := k.Server.Topics
	var names []string
	for _, t := range req.Topics {
		names = append(names, t.Topic)
	}
	denied := k.Denied(access.TopicRead, names...)
	// Always ask the broker instead of trusting the cached metadata. That costs little, because these requests are rare.
	err := view.Ask(k.Conn.Context(), names, nil)
	topics := req.Topics[:0]
	for _, t := range req.Topics {
		known, errorCode := view.Result(t.Topic, err), cmp.Or(call.Code(err), kerr.UnknownTopicOrPartition.Code)
		if denied[t.Topic] {
			known, errorCode = nil, kerr.TopicAuthorizationFailed.Code
		}
		if len(t.Partitions) == 0 && known == nil {
			failures = append(failures, failure{topic: t.Topic, empty: true})
		}
		parts := t.Partitions[:0]
		for _, p := range t.Partitions {
			if known != nil && known.Has(p.Partition) {
				parts = append(parts, p)
			} else {
				failures = append(failures, failure{topic: t.Topic, partition: p.Partition, code: errorCode})
			}
		}
		t.Partitions = parts
		if len(parts) > 0 {
			topics = append(topics, t)
		}
	}
	req.Topics = topics
	return failures
}

// addDeleteFailures adds the refused partitions to the response. They were refused before the request reached the group.
func addDeleteFailures(out *kmsg.OffsetDeleteResponse, failures []failure) {
	out.Topics = mergeFailures(failures, out.Topics,
		func(f *failure) kmsg.OffsetDeleteResponseTopic { return kmsg.OffsetDeleteResponseTopic{Topic: f.topic} },
		func(f *failure) kmsg.OffsetDeleteResponseTopicPartition {
			return kmsg.OffsetDeleteResponseTopicPartition{Partition: f.partition, ErrorCode: f.code}
		},
		func(t *kmsg.OffsetDeleteResponseTopic) (topicName, *[]kmsg.OffsetDeleteResponseTopicPartition) {
			return topicName{topic: t.Topic}, &t.Partitions
		})
}
