package demo

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The offsets that the demo's part "fence" commits.
const (
	offsetBefore = 100
	staleOffset  = 50
	liveOffset   = 200
)

type fencePart struct {
	dev
	producer producer

	gone        member // worker-1, which has left the group
	stale, live member // worker-2, before and after a rebalance
}

func fenceSteps(d *demo) []step {
	p := &fencePart{dev: newDev(d)}
	return []step{
		{"worker-1 commits and leaves the group. worker-2 joins. The group rebalances", p.rebalance},
		{"A producer calls sendOffsetsToTransaction (TxnOffsetCommit) as a zombie", p.sendAsZombie},
		{"It makes the same call as the live member, and commits the transaction", p.sendAsLiveMember},
	}
}

func (p *fencePart) rebalance(ctx context.Context) (err error) {
	if err := p.create(ctx); err != nil {
		return err
	}
	first, second := newClient("worker-1", p.server.Kafka), newClient("worker-2", p.server.Kafka)
	if p.gone, err = first.join(ctx, ""); err != nil {
		return err
	}
	if p.producer, err = first.initProducer(ctx); err != nil {
		return err
	}
	if err := p.producer.commitOffset(ctx, p.gone, offsetBefore); err != nil {
		return err
	}
	if err := first.leave(ctx, p.gone); err != nil {
		return err
	}
	if p.stale, err = second.join(ctx, ""); err != nil {
		return err
	}
	if p.live, err = second.join(ctx, p.stale.id); err != nil {
		return err
	}
	p.detail("The group is in generation %d, and has committed offset %d.", p.live.generation, offsetBefore)
	return nil
}

func (p *fencePart) sendAsZombie(ctx context.Context) (err error) {
	if p.producer, err = p.client.initProducer(ctx); err != nil {
		return err
	}
	for _, attempt := range []struct {
		who  string
		as   member
		want *kerr.Error
	}{
		{fmt.Sprintf("worker-2 in the stale generation %d", p.stale.generation), p.stale, kerr.IllegalGeneration},
		{"worker-1, now an unknown member", member{p.gone.id, p.live.generation}, kerr.UnknownMemberID},
		{"no member, as before KIP-447", noMember, kerr.UnknownMemberID},
	} {
		err := p.producer.sendOffset(ctx, attempt.as, staleOffset)
		if err == nil {
			return fmt.Errorf("%s: the offset was accepted", attempt.who)
		}
		if !errors.Is(err, attempt.want) {
			return fmt.Errorf("%s: expected %s: %w", attempt.who, attempt.want.Message, err)
		}
		p.detail("%-36s refused: %s", attempt.who, attempt.want.Message)
	}
	if err := p.client.expectOffset(ctx, offsetBefore); err != nil {
		return err
	}
	p.detail("The offset is still %d.", offsetBefore)
	return nil
}

func (p *fencePart) sendAsLiveMember(ctx context.Context) error {
	if err := p.producer.commitOffset(ctx, p.live, liveOffset); err != nil {
		return err
	}
	p.detail("%-36s accepted: the offset is now %d", fmt.Sprintf("worker-2 in generation %d", p.live.generation), liveOffset)
	p.print("Exactly once depends on this check: a replaced worker cannot commit its work.")
	return nil
}
