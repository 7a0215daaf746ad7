package restored

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/commitlog"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/mirror"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// detailInUse is the Detail that the history shows when kcoord discards a restored group, because the group was in use at the
// broker.
const detailInUse = "the broker had the group after a restore"

// compareGroup decides and returns the owner of a restored group. Before it returns, it updates kcoord's records to match that
// decision.
func (c *Comparer) compareGroup(ctx context.Context, name entity.Name, p past) (ownership.Owner, error) {
	own, err := c.readGroup(name)
	if err != nil || p.wasMoving && !own.Exists {
		return ownership.Broker, err
	}
	there, use, err := c.groupAtBroker(ctx, name, own)
	switch {
	case errors.Is(err, kerr.InvalidGroupID):
		return ownership.Kcoord, nil
	case isDenied(err) && (own.Record == nil && !p.wasMoving || c.Mirror.IsTurnedOff()):
		// The broker denies kcoord's account access to the group. Skip the comparison if the mirror is turned off. Also skip it
		// if the account has never reached the group at the broker, because kcoord then cannot have changed the broker's copy.
		return c.uncompared(name, err), nil
	case err != nil:
		return ownership.Nobody, err
	case use != unused:
		_, err := c.Group(group.Discard{Group: name.ID, Detail: detailInUse})
		if err == nil && use == onlyThere {
			_, err = c.Group(membercheck.Guard{Group: name.ID, IsOn: true})
		}
		if err != nil {
			return ownership.Nobody, err
		}
		c.audit(zerolog.InfoLevel, name).Msg("a restored group is in use at the broker, and stays there")
		return ownership.Broker, nil
	case len(there) == 0:
		return ownership.Kcoord, nil
	}
	return ownership.Kcoord, c.continueFrom(ctx, name, there, p)
}

// ownGroup is kcoord's side of a group that is compared with the broker. Its field Record holds the mirror's record of the group.
type ownGroup struct {
	group.Copied
	offsets []cluster.Offset
}

func (c *Comparer) readGroup(name entity.Name) (g ownGroup, err error) {
	g.Copied, err = as[group.Copied](c.Group(group.Copy{Group: name.ID, Label: mirror.Label}))
	if g.IsQuarantined {
		return g, errUnreadable
	}
	for _, o := range g.Offsets {
		g.offsets = append(g.offsets, cluster.Offset{Topic: o.Topic, Partition: o.Partition, Offset: o.New})
	}
	return g, err
}

// continueFrom stores the broker's offsets that are newer than the restored ones, and allows the mirror to replace the others.
func (c *Comparer) continueFrom(ctx context.Context, name entity.Name, there []cluster.Offset, p past) error {
	// Wait until the offsets of deleted topics are gone. Otherwise they would count in the comparison, and the new offsets might
	// be deleted with them.
	if err := c.AwaitTopics(group.SetOffsets{Changes: changesTo(there, nil)}); err != nil {
		return err
	}
	own, err := c.readGroup(name)
	if err != nil {
		return err
	}
	newer, mayReplace, err := c.findNewer(ctx, name, own, there, p)
	if err == nil && len(newer) > 0 {
		if err = c.setOffsets(name, changesTo(newer, own.offsets)); err == nil {
			own, err = c.readGroup(name)
		}
	}
	if note := mirror.Covering(own.Record, own.offsets, there); err == nil && mayReplace && !slices.Equal(note, own.Record) {
		err = c.Owners.Write(ctx, name, ownership.Record{Label: mirror.Label, Value: note})
	}
	if err == nil { // restart the retention time: consumers may have kept committing the same offsets since the backup
		_, err = c.Group(ownership.Restore{Name: name, Renews: true})
	}
	return err
}

// findNewer returns the broker's offsets that are newer than the restored ones. If it cannot tell which offset is newer, it
// prefers the lower one, because that skips no record. mayReplace is about the broker's offsets that findNewer does not return.
// If it is false, the mirror must treat them as the commits of a client that bypasses kcoord.
func (c *Comparer) findNewer(ctx context.Context, name entity.Name, own ownGroup, there []cluster.Offset, p past) (newer []cluster.Offset, mayReplace bool, err error) {
	differing := slices.DeleteFunc(slices.Clone(there), func(o cluster.Offset) bool { return offsetIn(own.offsets, o) == o.Offset })
	if len(differing) == 0 {
		return nil, true, nil
	}
	const wasBypassed = "a restored group was bypassed before the restored log ended, so the broker's higher offsets do not count"
	const seemsOlder = "the broker's higher offsets of a restored group seem older than the restored log, and do not count: the group was bypassed, or the clocks differ"
	isNotLower := func(o cluster.Offset) bool { return o.Offset >= offsetIn(own.offsets, o) }
	if mirror.WasBypassed(own.Record) {
		// A client has bypassed kcoord and committed directly at the broker. An offset that has changed there since then may come
		// from that client. It may also come from a reset, after the operator had ended the bypass. The source is unknown, so
		// take only the lower offsets, which skip no record.
		c.audit(zerolog.WarnLevel, name).Msg(wasBypassed)
		return slices.DeleteFunc(mirror.SinceBypass(own.Record, differing), isNotLower), false, nil
	}
	// The broker's offsets can be old even if they were committed after the group's latest commit at kcoord, because the mirror
	// may have copied an older offset late. So compare the broker's commit time with the later of two times: the group's latest
	// commit, and the mirror's latest write.
	committed := later(own.Committed, mirror.WrittenBefore(own.Record))
	unnoted := mirror.Unnoted(own.Record, own.offsets, there)
	if p.isLatest && len(unnoted) == 0 {
		return nil, true, nil
	}
	isHigher := func(o cluster.Offset) bool {
		return offsetIn(own.offsets, o) >= 0 && offsetIn(own.offsets, o) < o.Offset
	}
	// Also take the broker's offset if the restored group has none for the partition, because auto.offset.reset could skip
	// records.
	skipNothing := slices.DeleteFunc(slices.Clone(differing), func(o cluster.Offset) bool {
		return isHigher(o) || (isNotLower(o) && offsetIn(unnoted, o) < 0)
	})
	hasHigher := slices.ContainsFunc(unnoted, isHigher)
	switch committedThere, err := c.Commits.LatestTime(ctx, name.ID, later(committed, p.servedUntil)); {
	case err == nil && committedThere.Before(committed):
		isImported := own.Record == nil && !c.Mirror.IsTurnedOn()
		isOlderCopy := len(unnoted) == 0 && mirror.MayBeNoted(own.Record, committedThere)
		if isImported || isOlderCopy { // the broker's offsets seem outdated; taking them would make consumers repeat records after every restore, even with correct clocks
			c.warn(name, nil, "kcoord keeps the restored offsets of this group, because the broker's seem older: if you have reset groups since the backup, check their offsets")
			return nil, true, nil
		}
		if hasHigher {
			c.audit(zerolog.WarnLevel, name).Msg(seemsOlder)
		}
		return skipNothing, own.Record == nil || !hasHigher, nil
	case err == nil && committedThere.Before(p.servedUntil) && hasHigher:
		c.audit(zerolog.WarnLevel, name).Msg(seemsOlder)
		return skipNothing, false, nil
	case err == nil: // also take a lower offset that the mirror itself once wrote, because a reset may have returned to that offset
		return slices.DeleteFunc(differing, func(o cluster.Offset) bool { return offsetIn(unnoted, o) < 0 && isNotLower(o) }), true, nil
	case !errors.Is(err, topiclog.ErrDenied) && !errors.Is(err, commitlog.ErrNoCommit):
		return nil, false, err
	case own.Record != nil:
		c.warn(name, err, "kcoord cannot read the commit times of this restored group and maybe others, so it prefers the broker's offsets if they have changed since the backup: check them with kcoord groups describe")
		return unnoted, true, nil
	default:
		c.audit(zerolog.WarnLevel, name).Err(err).Msg("kcoord cannot tell whether the broker's offsets of a restored group are newer, and uses the lower ones")
		return slices.DeleteFunc(differing, isHigher), false, nil
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (c *Comparer) setOffsets(name entity.Name, changes []group.OffsetChange) error {
	req := group.SetOffsets{Group: name.ID, Changes: changes, DespiteRefusals: true, Detail: history.NewerAtBroker.Phrase()}
	set, err := as[group.OffsetsSet](c.Group(req))
	if set.Code == kerr.OffsetMetadataTooLarge.Code {
		for i := range changes {
			changes[i].Metadata = ""
		}
		set, err = as[group.OffsetsSet](c.Group(req))
	}
	if err = cmp.Or(err, kerr.ErrorForCode(set.Code)); err != nil {
		return fmt.Errorf("storing the broker's offsets: %w", err)
	}
	if len(set.Differing) > 0 {
		return errors.New("its offsets have changed during the comparison")
	}
	c.audit(zerolog.InfoLevel, name).Int("offsets", len(changes)).Msg("a restored group continues from the broker's newer offsets")
	return nil
}

// changesTo returns one OffsetChange for each element of `offsets`, which holds the new values. The sorted list `own` holds the
// offsets that kcoord has for the group now. Each change's field Expected is the partition's offset in that list, or -1 if the
// list lacks the partition.
func changesTo(offsets, own []cluster.Offset) []group.OffsetChange {
	changes := make([]group.OffsetChange, len(offsets))
	for i, o := range offsets {
		changes[i] = group.OffsetChange{
			Topic: o.Topic, Partition: o.Partition, Expected: offsetIn(own, o), New: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata,
		}
	}
	return changes
}

// offsetIn returns the offset that a sorted list has for the partition of o, or -1.
func offsetIn(list []cluster.Offset, o cluster.Offset) int64 {
	if i, ok := slices.BinarySearchFunc(list, o, cluster.ByPartition); ok {
		return list[i].Offset
	}
	return -1
}
