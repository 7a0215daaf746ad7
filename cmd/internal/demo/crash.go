package demo

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

func (d *demo) join(ctx context.Context) error {
	d.title("Three franz-go consumers join the group %s.", group)
	d.ledger = newLedger()
	for _, name := range memberNames {
		m, err := newMember(name, d.server.address, d.ledger)
		if err != nil {
			return err
		}
		d.members = append(d.members, m)
	}
	err := until(ctx, func() bool {
		for _, m := range d.members {
			if m.owned() != partitions/len(d.members) {
				return false
			}
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("demo: the group did not balance its partitions: %w", err)
	}
	ids, generation := d.identities()
	d.detail("Generation %d. Each member has %d partitions. Member ids:", generation, partitions/len(d.members))
	for _, id := range ids {
		d.detail("  %s", id)
	}
	return nil
}

func (d *demo) consume(ctx context.Context) error {
	d.title("The members consume, and commit every %d records.", perPoll)
	d.ledger.release()
	err := until(ctx, func() bool {
		acked, _ := d.ledger.positions()
		return !slices.Contains(acked[:], 0)
	})
	if err != nil {
		return fmt.Errorf("demo: the members do not commit: %w", err)
	}
	n, _ := d.ledger.counts()
	d.detail("%d commits were acknowledged, each after it was synced to disk.", n)
	return nil
}

// crash kills kcoord while a commit is in flight, and stops all further commits.
func (d *demo) crash(ctx context.Context) error {
	d.title("Kill kcoord with SIGKILL while commits are in flight.")
	err := until(ctx, func() bool { _, n := d.ledger.counts(); return n > 0 })
	if err != nil {
		return fmt.Errorf("demo: no commit is in flight: %w", err)
	}
	d.server.kill()
	d.ledger.hold()
	_, inFlight := d.ledger.counts()
	for _, m := range d.members {
		m.cancelCommit()
	}
	if err := until(ctx, func() bool { _, n := d.ledger.counts(); return n == 0 }); err != nil {
		return fmt.Errorf("demo: a commit does not complete: %w", err)
	}
	n, _ := d.ledger.counts()
	d.detail("%d commits had been acknowledged, %d were in flight.", n, inFlight)
	return nil
}

func (d *demo) restart(ctx context.Context) error {
	d.title("Start kcoord again with the same folder.")
	took, err := d.server.start(ctx)
	if err != nil {
		return err
	}
	d.detail("It accepted connections after %s.", took)
	return d.connect()
}

// compare checks that no acknowledged offset was lost. Each committed offset must be the last acknowledged one, or a
// later one that was still in flight when kcoord was killed.
func (d *demo) compare(ctx context.Context) error {
	d.title("Compare the committed offsets with those acknowledged before the kill.")
	acked, sent := d.ledger.positions()
	committed, err := d.admin.FetchOffsets(ctx, group)
	if err != nil {
		return fmt.Errorf("demo: fetching the offsets: %w", err)
	}
	var shown []string
	for p := range acked {
		at := int64(0) // if nothing is committed
		if o, ok := committed.Lookup(topic, int32(p)); ok {
			at = o.At
		}
		if at < acked[p] || at > sent[p] {
			return fmt.Errorf("demo: partition %d has offset %d, but %d was acknowledged and %d sent", p, at, acked[p], sent[p])
		}
		shown = append(shown, fmt.Sprintf("%d≥%d", at, acked[p]))
	}
	d.detail("Committed≥acknowledged: %s.", strings.Join(shown, " "))
	return nil
}

// resume lets the same members consume more records in the same generation.
func (d *demo) resume(ctx context.Context) error {
	d.title("Write more records, and let the same members continue.")
	before, generation := d.identities()
	for _, m := range d.members {
		m.allowCommits()
	}
	d.ledger.release()
	if err := d.write(ctx, 600); err != nil {
		return err
	}
	if err := until(ctx, func() bool { return d.ledger.allCommitted(d.written) }); err != nil {
		return fmt.Errorf("demo: the group does not continue after the restart: %w", err)
	}
	if err := d.ledger.checkOnce(d.written); err != nil {
		return err
	}
	after, now := d.identities()
	if now != generation || strings.Join(before, " ") != strings.Join(after, " ") {
		return fmt.Errorf("demo: the group rebalanced: generation %d became %d", generation, now)
	}
	d.detail("All %d records were consumed once, and all offsets are committed.", d.written)
	d.detail("The group is still in generation %d: no member had to rejoin.", now)
	return nil
}

// identities returns the members' ids and the group's generation.
func (d *demo) identities() (ids []string, generation int32) {
	for _, m := range d.members {
		id, g := m.client.GroupMetadata()
		ids = append(ids, id)
		generation = max(generation, g)
	}
	return ids, generation
}

// until polls a condition until it is true. It polls because the condition depends on other processes.
func until(ctx context.Context, holds func() bool) error {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !holds() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
	return nil
}
