package demo

import (
	"context"
)

// The offsets of the part records.
const (
	committedOffset = 42
)

type recordsPart struct {
	dev
	member member
}

func recordsSteps(d *demo) []step {
	p := &recordsPart{dev: newDev(d)}
	return []step{
		{"Start the coordinator with its embedded broker: kcoord dev", p.begin},
		{"A member joins the group " + group + ", and commits an offset in a transaction", p.commit},
		{"Kill kcoord with SIGKILL, and start it again", p.crash},
	}
}

func (p *recordsPart) begin(ctx context.Context) error {
	if err := p.create(ctx); err != nil {
		return err
	}
	p.detail("It accepted connections on %s.", p.server.Kafka)
	return nil
}

func (p *recordsPart) commit(ctx context.Context) (err error) {
	if p.member, err = p.client.join(ctx, ""); err != nil {
		return err
	}
	producer, err := p.client.initProducer(ctx)
	if err != nil {
		return err
	}
	return producer.commitOffset(ctx, p.member, committedOffset)
}

func (p *recordsPart) crash(ctx context.Context) error {
	p.server.kill()
	if err := p.load(ctx, committedOffset); err != nil {
		return err
	}
	p.detail("The offset is still %d, and the member continues without a rebalance.", committedOffset)
	return nil
}

// load starts kcoord, and checks that it serves the group with its member and an offset.
func (p *recordsPart) load(ctx context.Context, offset int64) error {
	if err := p.start(ctx); err != nil {
		return err
	}
	if err := p.client.heartbeat(ctx, p.member); err != nil {
		return err
	}
	return p.client.expectOffset(ctx, offset)
}
