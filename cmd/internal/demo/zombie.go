package demo

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// zombie is a worker that was replaced and continues to send requests. The demo builds these requests itself, because a
// client library would stop sending them.
type zombie struct {
	client   *kgo.Client
	producer int64
	epoch    int16
}

// zombies sends commits that must be refused, and checks that the offsets do not change.
func (x *exactlyOnce) zombies(ctx context.Context) error {
	x.title("dora returns and continues as if nothing had happened.")
	// In Kafka 4.0 the requests still contain topic names. Later versions use topic ids instead.
	client, err := kgo.NewClient(kgo.SeedBrokers(x.server.address), kgo.ClientID("dora"), kgo.MaxVersions(kversion.V4_0_0()))
	if err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	defer client.Close()
	g := &zombie{client, x.last.producer, x.last.epoch}

	x.detail("She commits her transaction as producer %d, epoch %d:", g.producer, g.epoch)
	if err := x.refused(g.end(ctx, true), kerr.ProducerFenced, "the timeout raised the epoch of her id"); err != nil {
		return err
	}
	if err := g.init(ctx); err != nil {
		return fmt.Errorf("demo: initialising a producer: %w", err)
	}
	member, now := x.emil.membership()
	for _, attempt := range []struct {
		what       string
		member     string
		generation int32
		code       *kerr.Error
		rule       string
	}{
		{
			fmt.Sprintf("As a new producer, she commits offsets as dora of generation %d:", x.last.generation),
			x.last.member, x.last.generation, kerr.UnknownMemberID, "her session timed out, so she left the group",
		},
		{
			fmt.Sprintf("She commits offsets as emil of generation %d:", now-1),
			member, now - 1, kerr.IllegalGeneration, fmt.Sprintf("the group is in generation %d", now),
		},
		{
			"She commits offsets without a member id, like clients before KIP-447:",
			"", -1, kerr.UnknownMemberID, "transaction.offset.commit.legacy=deny",
		},
	} {
		x.detail("%s", attempt.what)
		if err := x.refused(g.commit(ctx, attempt.member, attempt.generation), attempt.code, attempt.rule); err != nil {
			return err
		}
	}
	if err := g.end(ctx, false); err != nil {
		return fmt.Errorf("demo: ending the zombie's transaction: %w", err)
	}
	if sum, err := x.committed(ctx); err != nil || sum != x.written {
		return fmt.Errorf("demo: %d instead of %d offsets are committed after the zombie's requests: %w", sum, x.written, err)
	}
	x.detail("The committed offsets did not change.")
	return nil
}

// refused checks that a request was refused, and prints the error with its reason.
func (x *exactlyOnce) refused(got error, want *kerr.Error, rule string) error {
	if !errors.Is(got, want) {
		return fmt.Errorf("demo: the zombie got %w instead of %w", got, want)
	}
	x.detail("  %s: %s.", want.Message, rule)
	return nil
}

func (g *zombie) init(ctx context.Context) error {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.TransactionalID, r.TransactionTimeoutMillis = kmsg.StringPtr(workGroup+"-dora"), 10_000
	resp, err := r.RequestWith(ctx, g.client)
	if err != nil {
		return err
	}
	g.producer, g.epoch = resp.ProducerID, resp.ProducerEpoch
	return kerr.ErrorForCode(resp.ErrorCode)
}

// commit tries to set an offset back. If this succeeded, orders would be processed twice.
func (g *zombie) commit(ctx context.Context, member string, generation int32) error {
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.TransactionalID, r.Group, r.ProducerID, r.ProducerEpoch = workGroup+"-dora", workGroup, g.producer, g.epoch
	r.MemberID, r.Generation = member, generation
	p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Offset = 1
	r.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}}}
	resp, err := r.RequestWith(ctx, g.client)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return fmt.Errorf("the response has %d topics", len(resp.Topics))
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func (g *zombie) end(ctx context.Context, commit bool) error {
	r := kmsg.NewPtrEndTxnRequest()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Commit = workGroup+"-dora", g.producer, g.epoch, commit
	resp, err := r.RequestWith(ctx, g.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}
