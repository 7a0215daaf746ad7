package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	orders  = 600             // the number of records in the topic
	culprit = "replay-script" // the client that resets the wrong group
)

type undoPart struct{ dev }

// event is an event in the output of kcoord offsets history.
type event struct {
	Kind string
	By   struct {
		ID   string `json:"client_id"`
		Host string `json:"client_host"`
	}
	Changes []struct{ Before, After int64 }
}

func undoSteps(d *demo) []step {
	p := &undoPart{newDev(d)}
	return []step{
		{"The group " + group + " commits all orders, and stops. A script resets it", p.resetByMistake},
		{"Find out who did it: kcoord offsets history " + group, p.blame},
		{"Undo it: kcoord offsets undo " + group + " --yes", p.undoAsCoordinator},
		{"Repeat this with kcoord watch, at a broker that coordinates the group itself", p.undoAsWatch},
	}
}

func (p *undoPart) resetByMistake(ctx context.Context) error {
	if err := p.create(ctx); err != nil {
		return err
	}
	if err := commitAllOrders(ctx, p.server.Kafka); err != nil {
		return err
	}
	if err := resetToEarliest(ctx, p.server.Kafka); err != nil {
		return err
	}
	p.detail("The offset is 0, so the group would bill all %d orders again.", orders)
	return nil
}

func (p *undoPart) blame(ctx context.Context) error {
	e, err := p.awaitReset(ctx, p.server)
	if err != nil {
		return err
	}
	if e.By.ID != culprit {
		return fmt.Errorf("the history names the client %q instead of %q", e.By.ID, culprit)
	}
	p.detail("A %s from %d to 0, by the client %s at %s.", e.Kind, orders, e.By.ID, strings.TrimPrefix(e.By.Host, "/"))
	return nil
}

func (p *undoPart) undoAsCoordinator(ctx context.Context) error {
	if err := p.undo(ctx, p.server, p.client); err != nil {
		return err
	}
	p.detail("The offset is %d again.", orders)
	return nil
}

func (p *undoPart) undoAsWatch(ctx context.Context) error {
	broker, err := p.startBroker()
	if err != nil {
		return err
	}
	if err := commitAllOrders(ctx, broker); err != nil {
		return err
	}
	watch, err := p.startServer(ctx, "watch", "--upstream", broker, "--data", filepath.Join(p.folder, "watch"))
	if err != nil {
		return err
	}
	if err := p.awaitFirstPoll(ctx, watch); err != nil {
		return err
	}
	if err := resetToEarliest(ctx, broker); err != nil {
		return err
	}
	if _, err := p.awaitReset(ctx, watch); err != nil {
		return err
	}
	if err := p.undo(ctx, watch, newClient("demo", broker)); err != nil {
		return err
	}
	p.detail("The broker has offset %d again. Its clients never connected to kcoord.", orders)
	return nil
}

// awaitFirstPoll waits until kcoord watch has polled the group's offset. The demo's broker has no __consumer_offsets, so kcoord
// watch cannot learn the offsets from before its first poll.
func (p *undoPart) awaitFirstPoll(ctx context.Context, watch *server) error {
	return until(ctx, func() error {
		out, err := p.command(ctx, "groups", "history", group, "--admin", watch.Admin, "-o", "json")
		if bytes.Contains(out, []byte("may lack changes")) {
			return fmt.Errorf("the watch has not polled the broker: %s", out)
		}
		return err
	})
}

// awaitReset waits until the reset is the latest event of the history.
func (p *undoPart) awaitReset(ctx context.Context, s *server) (reset event, err error) {
	err = until(ctx, func() error {
		out, err := p.command(ctx, "offsets", "history", group, "--no-progress", "--limit", "1", "--admin", s.Admin, "-o", "json")
		if err != nil {
			return err
		}
		var history struct{ Events []event }
		if err := json.Unmarshal(out, &history); err != nil {
			return err
		}
		for _, e := range history.Events {
			if len(e.Changes) == 1 && e.Changes[0].Before == orders && e.Changes[0].After == 0 {
				reset = e
				return nil
			}
		}
		return fmt.Errorf("the history lacks the reset: %s", out)
	})
	return reset, err
}

// undo runs kcoord offsets undo against the server s, to reverse the reset. It checks the result with c, a client of the group's
// coordinator.
func (p *undoPart) undo(ctx context.Context, s *server, c *client) error {
	if _, err := p.command(ctx, "offsets", "undo", group, "--yes", "--admin", s.Admin); err != nil {
		return err
	}
	return c.expectOffset(ctx, orders)
}

// commitAllOrders writes the orders to the topic. Then it commits the topic's end offset as a member of the group.
func commitAllOrders(ctx context.Context, address string) error {
	writer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.WithContext(ctx))
	if err != nil {
		return err
	}
	defer writer.Close()
	records := make([]*kgo.Record, orders)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: fmt.Append(nil, "order ", i)}
	}
	if err := writer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("writing the orders: %w", err)
	}
	_, err = newClient("worker-1", address).commitAndLeave(ctx, orders)
	return err
}

// resetToEarliest sends the same request as kafka-consumer-groups --reset-offsets --to-earliest.
func resetToEarliest(ctx context.Context, address string) error {
	script := newClient(culprit, address)
	if err := script.commit(ctx, noMember, 0); err != nil {
		return err
	}
	return script.expectOffset(ctx, 0)
}
