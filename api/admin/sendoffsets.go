package admin

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// SendOffsetsToTransaction works like version 5 of TxnOffsetCommit, so it also adds the group to the transaction (KIP-890).
// Unlike TxnOffsetCommit, the request must always name a member and a generation, whatever the settings allow. The broker's ACLs
// do not apply to this call, so the caller needs the role "write", and the call is audited.
func (t *transactions) SendOffsetsToTransaction(ctx context.Context, req *adminpb.SendOffsetsToTransactionRequest) (*adminpb.SendOffsetsToTransactionResponse, error) {
	if field := missingField(req); field != "" {
		return nil, status.Errorf(codes.InvalidArgument, "%s is missing: the request must name a producer, and the group, generation (or member epoch) and id of a member (KIP-447)", field)
	}
	commit, err := t.commitRequest(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, err := inspect.Await(ctx, func(reply func(group.TxnCommitted, error)) {
		t.coordinator.CommitInTxn(coordinator.TxnCommit{
			Client: caller(ctx), TxnCommit: group.TxnCommit{TxnOffsetCommitRequest: commit, HasMember: true}, Implicit: true,
		}, reply)
	})
	if err != nil {
		return nil, err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if p.ErrorCode != 0 {
				return nil, commitStatus(req, p.ErrorCode)
			}
		}
	}
	audit.Line(t.log, "transactions").Str("transactionalId", req.GetTransactionalId()).Str("group", commit.Group).Int("partitions", len(req.GetOffsets())).
		EmbedObject(auditCaller(ctx)).Str("undo", "abort the transaction").Msg("added offsets to a transaction")
	return &adminpb.SendOffsetsToTransactionResponse{}, nil
}

// missingField returns the first required field that a request lacks, or "". Kafka's clients use -1 and "" for unknown
// values, so these count as missing.
func missingField(req *adminpb.SendOffsetsToTransactionRequest) string {
	g := req.GetGroup()
	switch {
	case req.GetTransactionalId() == "":
		return "transactional_id"
	case req.ProducerId == nil || req.GetProducerId() < 0:
		return "producer_id"
	case req.ProducerEpoch == nil || !isEpoch(req.GetProducerEpoch()):
		return "producer_epoch"
	case g.GetGroup() == "":
		return "group.group"
	case g == nil || g.Generation == nil || g.GetGeneration() < 0:
		return "group.generation"
	case g.GetMemberId() == "":
		return "group.member_id"
	case g.InstanceId != nil && g.GetInstanceId() == "":
		return "the value of group.instance_id"
	case len(req.GetOffsets()) == 0:
		return "offsets"
	}
	return ""
}

// commitRequest converts a request to a TxnOffsetCommit. It fails if the broker does not have one of the partitions.
func (t *transactions) commitRequest(ctx context.Context, req *adminpb.SendOffsetsToTransactionRequest) (*kmsg.TxnOffsetCommitRequest, error) {
	g := req.GetGroup()
	out := kmsg.NewPtrTxnOffsetCommitRequest()
	out.TransactionalID, out.ProducerID, out.ProducerEpoch = req.GetTransactionalId(), req.GetProducerId(), int16(req.GetProducerEpoch())
	out.Group, out.Generation, out.MemberID, out.InstanceID = g.GetGroup(), g.GetGeneration(), g.GetMemberId(), g.InstanceId
	var names []string
	for _, o := range req.GetOffsets() {
		names = append(names, o.GetTopic())
	}
	topics, err := t.broker.Topics(ctx, names)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	index, seen := map[string]int{}, map[entity.TopicPartition]bool{}
	for _, o := range req.GetOffsets() {
		p := entity.PartitionOf(o.GetTopic(), o.GetPartition())
		if o.GetOffset() < 0 || seen[p] {
			return nil, status.Errorf(codes.InvalidArgument, "%s-%d: give one offset, which is not negative", p.Topic, p.Number)
		}
		if err := inspect.CheckPartition(topics, p); err != nil {
			return nil, err
		}
		seen[p] = true
		i, ok := index[p.Topic]
		if !ok {
			i = len(out.Topics)
			index[p.Topic] = i
			out.Topics = append(out.Topics, kmsg.TxnOffsetCommitRequestTopic{Topic: p.Topic, TopicID: topics[p.Topic].ID})
		}
		metadata := o.GetMetadata()
		out.Topics[i].Partitions = append(out.Topics[i].Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{
			Partition: p.Number, Offset: o.GetOffset(), LeaderEpoch: *cmp.Or(o.LeaderEpoch, new(int32(-1))), Metadata: &metadata,
		})
	}
	return out, nil
}

// commitStatus returns an error that explains why a commit was refused. Programs find Kafka's error code in its
// details.
func commitStatus(req *adminpb.SendOffsetsToTransactionRequest, code int16) error {
	id, g := req.GetTransactionalId(), req.GetGroup()
	e := kerr.TypedErrorForCode(code)
	detail := &adminpb.OffsetsRefused{Group: g.GetGroup(), TransactionalId: id, ErrorCode: int32(code), Error: e.Message}
	grpcCode, reason := codes.FailedPrecondition, e.Message
	switch e {
	case kerr.IllegalGeneration:
		reason += ": the group has rebalanced, and other members may own the partitions now"
	case kerr.StaleMemberEpoch:
		reason += fmt.Sprintf(": %s has not owned all these partitions since member epoch %d", g.GetMemberId(), g.GetGeneration())
	case kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.GroupIDNotFound:
		reason += ": " + g.GetMemberId() + " is no longer a member of the group"
	case kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping:
		reason += ": another producer uses the transactional id"
	case kerr.OffsetMetadataTooLarge, kerr.InvalidGroupID:
		grpcCode = codes.InvalidArgument
	case kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator:
		grpcCode = codes.Unavailable
		reason += ": try again"
	}
	return withDetail(status.Newf(grpcCode, "offsets of group %q in the transaction of %q: %s", g.GetGroup(), id, reason), detail)
}
