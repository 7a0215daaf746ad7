package plans

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// restoreTopic is a topic as the broker has it now.
type restoreTopic struct {
	ID         [16]byte
	Partitions int32
	Logs       map[int32]lag.Range // it lacks the partitions whose leaders do not answer
}

// formatTopicID formats a topic id as Kafka's tools do.
func formatTopicID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// plannedTopicID returns the value for Change.TopicID.
func plannedTopicID(id [16]byte) *string {
	if id == [16]byte{} {
		return nil
	}
	return new(formatTopicID(id))
}

// fitToTopics checks the offsets to restore against the broker's current topics, and completes the plan.
func (p *restorePlanner) fitToTopics(r restore.Result, isForTime bool) (err error) {
	isJump := r.Reverses.Kind == history.Jump // a jump may also affect other partitions
	partitions := slices.Collect(maps.Keys(r.Targets))
	if isJump {
		partitions = slices.AppendSeq(partitions, maps.Keys(p.current))
	}
	slices.SortFunc(partitions, entity.TopicPartition.Compare)
	if p.topics, err = p.Topics(topicsOf(partitions)); err != nil {
		return err
	}
	p.checkIdentities(r.Targets)
	if err := p.refuseRisks(); err != nil {
		return err
	}
	if isJump {
		p.addOvertaken(r.Targets)
		p.warnOf(p.siblingsOf(r.Targets, r.Reverses.Changes), "kcoord has seen no jump in %s, but a small one looks like ordinary progress")
	}
	if err := p.addChanges(r.Targets); err != nil {
		return err
	}
	if isJump || isForTime {
		p.warnOf(p.neverCommitted(r.Targets),
			"the group has no offset for %s, so its consumers may skip the records there: to prevent that, reset only these partitions with --to-earliest")
	}
	return nil
}

// addOvertaken extends the undo of a jump, in which consumers skipped ahead because their offset was below the log start. It adds
// the other selected partitions whose committed offset is still below the log start. The consumers have jumped there too, but
// have not committed since, because no record has arrived. They would jump again at their next start.
func (p *restorePlanner) addOvertaken(targets map[entity.TopicPartition]restore.Target) {
	for tp, o := range p.current {
		_, isPlanned := targets[tp]
		if !isPlanned && 0 <= o.Offset && o.Offset < p.topics[tp.Topic].Logs[tp.Number].Start && p.wanted.Has(tp.Topic, tp.Number) {
			targets[tp] = restore.Target{Position: history.Position{Offset: o.Offset, LeaderEpoch: -1, Metadata: o.Metadata}, KnownAt: time.Now()}
		}
	}
}

// neverCommitted returns the selected partitions that have records, but neither a committed offset nor an offset to restore. The
// plan leaves them without an offset, because the group may skip them on purpose.
func (p *restorePlanner) neverCommitted(targets map[entity.TopicPartition]restore.Target) (found []entity.TopicPartition) {
	for name, topic := range p.topics {
		for n, log := range topic.Logs {
			tp := entity.PartitionOf(name, n)
			if _, isPlanned := targets[tp]; !isPlanned && p.current[tp] == nil && log.Start < log.End && p.wanted.Has(name, n) {
				found = append(found, tp)
			}
		}
	}
	slices.SortFunc(found, entity.TopicPartition.Compare)
	return found
}

// siblingsOf returns the selected partitions that belong to a topic in changes, but appear neither in changes nor in targets. It
// considers only partitions with a committed offset.
func (p *restorePlanner) siblingsOf(targets map[entity.TopicPartition]restore.Target, changes []history.Change) (siblings []entity.TopicPartition) {
	changed := partitionSet{}
	for _, c := range changes {
		changed.add(c.Topic, c.Partition)
	}
	for tp := range p.current {
		if _, isPlanned := targets[tp]; !isPlanned && changed[tp.Topic] != nil && !changed[tp.Topic][tp.Number] && p.wanted.Has(tp.Topic, tp.Number) {
			siblings = append(siblings, tp)
		}
	}
	slices.SortFunc(siblings, entity.TopicPartition.Compare)
	return siblings
}

// addChanges checks the offsets to restore against the broker's topics, and adds the resulting changes to the plan.
func (p *restorePlanner) addChanges(targets map[entity.TopicPartition]restore.Target) error {
	partitions := slices.SortedFunc(maps.Keys(targets), entity.TopicPartition.Compare)
	var missing, usable, before, withoutMetadata, after, deleted, started, unchecked, startless []entity.TopicPartition
	differs := false
	for _, tp := range partitions {
		t, now := targets[tp], p.current[tp]
		topic := p.topics[tp.Topic]
		log, isOnline := topic.Logs[tp.Number]
		c := &Change{Topic: tp.Topic, Partition: tp.Number}
		if now != nil {
			c.Current = &now.Offset
		}
		switch {
		case t.Offset < 0 && now == nil:
			continue
		case t.Offset < 0:
			deleted = append(deleted, tp)
		case tp.Number >= topic.Partitions:
			missing = append(missing, tp)
			continue
		case !isOnline && t.IsStart:
			startless = append(startless, tp)
			continue
		case !isOnline:
			setPosition(c, t, now)
			unchecked = append(unchecked, tp)
		case t.IsStart:
			started, c.New, c.Note = append(started, tp), &log.Start, "it had no offset"
		case t.Offset < log.Start && !restoresOnlyMetadata(t, now): // use the log start, because a consumer with an offset below it might jump to the end
			before = append(before, tp)
			c.New, c.Note = &log.Start, fmt.Sprintf("offset %d is before the log", t.Offset)
			if t.Metadata != "" {
				withoutMetadata = append(withoutMetadata, tp)
			}
		default:
			setPosition(c, t, now)
			if t.Offset > log.End {
				after, c.Note = append(after, tp), fmt.Sprintf("offset %d is after the log", t.Offset)
			}
		}
		isAtStart := isOnline && now != nil && now.Offset == log.Start
		isBeforeLog := 0 <= t.Offset && t.Offset < log.Start
		if isAtStart && (t.IsStart || isBeforeLog) {
			c.keepPosition(now)
		}
		c.TopicID = plannedTopicID(topic.ID)
		differs = differs || !c.keeps(now)
		usable, p.result.Plan.Changes = append(usable, tp), append(p.result.Plan.Changes, *c)
	}
	switch {
	case !differs && startless != nil:
		return status.Errorf(codes.Unavailable, "the start of %s is unknown, because its leader does not answer: try again later", partitionNames(startless))
	case usable == nil && missing != nil:
		return status.Errorf(codes.NotFound, "the broker no longer has %s, so group %q has nothing to restore", partitionNames(missing), p.group)
	case !differs && p.isOneOfMany && before == nil:
		return errUnchanged
	case !differs && before != nil:
		return status.Errorf(codes.NotFound, "the old offsets of %s are no longer in the log, and group %q is already at its start: nothing was changed", partitionNames(before), p.group)
	case !differs:
		return status.Errorf(codes.NotFound, "group %q already has these offsets: nothing was changed", p.group)
	}
	p.warnOf(missing, "the plan leaves out %s, which the broker no longer has")
	p.warnOf(before, "the broker has deleted records of %s that the group had not read: the plan uses the start of the log")
	p.warnOf(withoutMetadata, "the plan does not restore the metadata of %s, because it belongs to the old offset")
	p.warnOf(after, "the log of %s ends before the restored offset: consumers will start where auto.offset.reset says")
	p.warnOf(deleted, "the group had no offset for %s: consumers will start where auto.offset.reset says")
	p.warnOf(started, "the group had no offset for %s at that time: the plan uses the start of the log, so that no record is skipped")
	p.warnOf(unchecked, "the leader of %s does not answer, so kcoord has not checked that the log still has the offset")
	p.warnOf(startless, "the plan leaves out %s, whose leader does not answer: repeat the command when it is back, before you start the consumers")
	return nil
}

// restoresOnlyMetadata reports whether a target has the current offset, but different metadata. Some applications keep their
// state in the metadata. They commit it with a constant offset, which need not exist in the log.
func restoresOnlyMetadata(t restore.Target, now *cluster.Offset) bool {
	return now != nil && now.Offset == t.Offset && t.Metadata != "" && t.Metadata != now.Metadata
}

// setPosition copies the offset, leader epoch and metadata to restore from t into c. If t comes from a periodic sample of the
// group's offsets, its metadata may be missing or out of date. So if a sample has the current offset, c keeps the current epoch
// and metadata. But if the sample has metadata and the current offset has none, c gets the sample's values.
func setPosition(c *Change, t restore.Target, now *cluster.Offset) {
	if t.IsSample && now != nil && now.Offset == t.Offset && (t.Metadata == "" || now.Metadata != "") {
		t.LeaderEpoch, t.Metadata = now.LeaderEpoch, now.Metadata
	}
	c.New, c.Metadata = &t.Offset, t.Metadata
	if t.LeaderEpoch >= 0 {
		c.LeaderEpoch = &t.LeaderEpoch
	}
	if t.IsSample {
		c.Note = "as of " + inspect.FormatEventTime(t.KnownAt)
	} else if now != nil && now.Offset == t.Offset && now.Metadata != t.Metadata {
		c.Note = metadataNote
	}
}
