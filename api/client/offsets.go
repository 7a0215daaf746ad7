package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// Transactions commits offsets in the transactions of producers.
type Transactions struct{ api adminpb.TransactionsClient }

// NewTransactions returns a Transactions that uses a connection to the admin API of kcoord.
func NewTransactions(conn grpc.ClientConnInterface) *Transactions {
	return &Transactions{adminpb.NewTransactionsClient(conn)}
}

// ErrNotTransactional means that a producer has no transactional id.
var ErrNotTransactional = errors.New("client: the producer has no transactional id")

// SendOffsets adds offsets to the open transaction of a producer. They become visible when the transaction is
// committed. As usual in Kafka, an offset is that of the next record to read.
//
// If SendOffsets fails, abort the transaction. To find the reason, compare the error with Kafka's errors by errors.Is.
// For example, kerr.IllegalGeneration means that the group has rebalanced since the call of MetadataOf. With the
// consumer protocol, this error also matches kerr.StaleMemberEpoch.
func (t *Transactions) SendOffsets(ctx context.Context, producer *kgo.Client, member ConsumerGroupMetadata, offsets map[string]map[int32]kgo.EpochOffset) error {
	m, ok := member.(*groupMember) // refuse wrappers, which could return the data of another member
	if !ok || m == nil {
		return ErrNoMember
	}
	id, _ := producer.OptValue(kgo.TransactionalID).(string)
	if id == "" {
		return ErrNotTransactional
	}
	producerID, shortEpoch, err := producer.ProducerID(ctx)
	if err != nil {
		return fmt.Errorf("client: the producer id of %q: %w", id, err)
	}
	epoch := int32(shortEpoch)
	g := &adminpb.ConsumerGroupMetadata{Group: m.group, Generation: &m.generation, MemberId: m.id}
	if m.static {
		g.InstanceId = &m.instance
	}
	req := &adminpb.SendOffsetsToTransactionRequest{TransactionalId: id, ProducerId: &producerID, ProducerEpoch: &epoch, Group: g}
	for topic, partitions := range offsets {
		for p, o := range partitions {
			req.Offsets = append(req.Offsets, &adminpb.OffsetToSet{Topic: topic, Partition: p, Offset: o.Offset, LeaderEpoch: &o.Epoch})
		}
	}
	if len(req.GetOffsets()) == 0 {
		return nil
	}
	_, err = t.api.SendOffsetsToTransaction(ctx, req)
	return withKafkaError(err)
}

// withKafkaError wraps err. If err contains one of Kafka's error codes, the result also wraps Kafka's error for this
// code.
func withKafkaError(err error) error {
	for _, d := range status.Convert(err).Details() {
		r, ok := d.(*adminpb.OffsetsRefused)
		if !ok {
			continue
		}
		code := int16(r.GetErrorCode())
		if code == kerr.StaleMemberEpoch.Code { // match both protocols' errors, so that error handling survives a switch of the protocol
			return fmt.Errorf("client: %w (%w)", err, staleEpochError{})
		}
		return fmt.Errorf("client: %w (%w)", err, kerr.ErrorForCode(code))
	}
	if err != nil {
		return fmt.Errorf("client: %w", err)
	}
	return nil
}

// staleEpochError matches the errors with which both group protocols refuse a stale member.
type staleEpochError struct{}

func (staleEpochError) Error() string { return kerr.StaleMemberEpoch.Error() }

func (staleEpochError) Unwrap() []error {
	return []error{kerr.StaleMemberEpoch, kerr.IllegalGeneration}
}
