package demo

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// culprit is the client that resets the wrong group.
const culprit = "replay-script"

// undo resets the group by mistake, finds out who did it, and undoes it.
func (d *demo) undo(ctx context.Context) error {
	d.print("\nAs the coordinator, kcoord also knows who has reset a group.\n")
	before, err := d.committed(ctx)
	if err != nil {
		return err
	}
	if err := d.resetByMistake(ctx); err != nil {
		return err
	}
	if err := d.blame(ctx, before); err != nil {
		return err
	}
	d.title("Undo it: kcoord offsets undo %s --yes.", group)
	if out, code, err := d.server.run(ctx, "offsets", "undo", group, "--yes", "--admin", d.server.admin); err != nil || code != 0 {
		return fmt.Errorf("demo: the undo failed: exit code %d, %s, %w", code, out, err)
	}
	if err := d.unchanged(ctx, before); err != nil {
		return err
	}
	d.detail("All %d partitions have their offsets back. No order is billed twice.", partitions)
	return nil
}

// resetToEarliest sends the same request as kafka-consumer-groups --reset-offsets --to-earliest.
func resetToEarliest(ctx context.Context, address string) error {
	script, err := kadm.NewOptClient(kgo.SeedBrokers(address), kgo.ClientID(culprit))
	if err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	defer script.Close()
	earliest := kadm.Offsets{}
	for p := range int32(partitions) {
		earliest.AddOffset(topic, p, 0, -1)
	}
	if err := script.CommitAllOffsets(ctx, group, earliest); err != nil {
		return fmt.Errorf("demo: resetting the group: %w", err)
	}
	return nil
}

func (d *demo) resetByMistake(ctx context.Context) error {
	d.title("The members stop. A script resets %s to the beginning.", group)
	for _, m := range d.members {
		m.stop()
	}
	d.members = nil
	if err := resetToEarliest(ctx, d.server.address); err != nil {
		return err
	}
	d.detail("The group would now bill all %d orders again.", d.written)
	return nil
}

func (d *demo) blame(ctx context.Context, before kadm.Offsets) error {
	d.title("Who did it? kcoord offsets history %s.", group)
	out, code, err := d.server.run(ctx, "offsets", "history", group, "--no-progress", "--limit", "1", "--admin", d.server.admin, "-o", "json")
	if err != nil {
		return err
	}
	var history struct {
		Events []struct {
			Kind string
			By   struct {
				ID   string `json:"client_id"`
				Host string `json:"client_host"`
			}
			Changes []struct {
				Partition     int32
				Before, After int64
			}
		}
	}
	err = json.Unmarshal(out, &history)
	if err != nil || code != 0 || len(history.Events) != 1 || history.Events[0].By.ID != culprit || len(history.Events[0].Changes) != partitions {
		return fmt.Errorf("demo: the history lacks the reset: exit code %d, %s", code, out)
	}
	e := history.Events[0]
	d.detail("A %s by the client %s at %s:", e.Kind, e.By.ID, e.By.Host)
	for _, c := range e.Changes {
		if was, _ := before.Lookup(topic, c.Partition); c.Before != was.At {
			return fmt.Errorf("demo: the history says that partition %d was at %d, but it was at %d", c.Partition, c.Before, was.At)
		}
		d.detail("  %s-%d from %d to %d", topic, c.Partition, c.Before, c.After)
	}
	return nil
}
